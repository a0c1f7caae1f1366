// The node's side of health checks and metrics. [loop]
#pragma once

#include <vector>

#include "quorate/runtime.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/state/replicated_state.h"
#include "telemetry/monitor.h"
#include "watch/hub.h"

namespace quorate::server {

class ServiceContext;
class StateRepair;

class NodeMonitor final : public telemetry::Monitor {
 public:
  struct Parts {
    const MemberEnv& env;
    const MemberStatus& status;
    ReplicatedState& state;
    const Late<raft::RaftCore>& raft;
    const Late<wal::Wal>& wal;
    const Late<LogAppender>& appender;
    const Late<MemberHealth>& member_health;
    const Late<Proposals>& proposals;
    const Late<Cluster>& cluster;
    const Late<watch::Hub>& hub;
  };
  NodeMonitor(const Parts& parts, ServiceContext& context, StateRepair& repair)
      : parts_(parts), context_(context), repair_(repair) {}

  telemetry::NodeStatus status() const override;
  void probe(telemetry::Probe probe, ProbeDone done) override;
  void write_metrics(telemetry::MetricsWriter* out) override;  // node_metrics.cc
  void share_metrics(std::function<void(telemetry::MetricsWriter*)> host_metrics) override;
  void enable_extensive_metrics() override;
  // Drops the probes that wait.
  void close();

 private:
  void await_read_index(ProbeDone done);
  void finish_probes(const std::string& error);

  const Parts parts_;
  ServiceContext& context_;
  StateRepair& repair_;
  // Probes share one read index, so that nothing piles up in a member that cannot apply.
  std::vector<ProbeDone> waiting_;
  bool reading_ = false;
  TimerId timer_ = 0;
};

}  // namespace quorate::server
