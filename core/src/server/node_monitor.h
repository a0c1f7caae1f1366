// The node's side of health checks and metrics. [loop]
#pragma once

#include <vector>

#include "quorate/runtime.h"
#include "telemetry/monitor.h"

namespace quorate::server {

struct Replica;
class ServiceContext;
class StateRepair;

class NodeMonitor final : public telemetry::Monitor {
 public:
  NodeMonitor(Replica& replica, ServiceContext& context, StateRepair& repair)
      : replica_(replica), context_(context), repair_(repair) {}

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

  Replica& replica_;
  ServiceContext& context_;
  StateRepair& repair_;
  // Probes share one read index, so that nothing piles up in a member that cannot apply.
  std::vector<ProbeDone> waiting_;
  bool reading_ = false;
  TimerId timer_ = 0;
};

}  // namespace quorate::server
