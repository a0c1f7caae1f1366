// A node: builds the components, wires them together, and stops them. The work is theirs:
//
//   Bootstrap        opens the data directory          ServiceContext   what RPC handlers use
//   Replica          state, log and Raft               StateRepair      checks and replaces the state
//   PeerService      requests of other members         ReadyGate        when clients are served
//   NodeMonitor      health checks and metrics         LeaseKeeper      when leases end
//   Standby          follows another cluster
//
// [loop]
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "quorate/node.h"
#include "server/bootstrap.h"
#include "server/disk/directory_monitor.h"
#include "server/leases/lease_keeper.h"
#include "server/node_monitor.h"
#include "server/peer_service.h"
#include "server/ready_gate.h"
#include "server/repair.h"
#include "server/standby/standby.h"
#include "server/state/compactor.h"

namespace quorate::server {

class Server final : public Node {
 public:
  Server(NodeEnvironment environment, NodeOptions options, NodeEvents events);
  ~Server() override;

  // Blocking, before the loop runs: opens or initializes the data directory and rebuilds everything from it.
  plugin::Status open();

  // ---- Node
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override {
    if (replica_.status.is_joining()) bootstrap_.on_call_while_joining(info);
    context_.dispatcher().on_call(info, writer, out);
  }
  void begin() override;
  void drain(Task done) override;
  plugin::Status close() override;
  uint64_t member_id() const override { return replica_.state.membership.self; }
  uint64_t cluster_id() const override { return replica_.state.membership.cluster_id; }
  telemetry::Monitor& monitor() override { return monitor_; }
  void set_limits(CallerLimits limits) override {
    context_.quotas().set_quotas(std::exchange(limits.quotas, {}));
    context_.load().set_limits(std::move(limits));
  }

  // ---- For tests and the simulator
  Replica& replica() { return replica_; }
  ServiceContext& context() { return context_; }
  SelfCheck& self_check() { return repair_.self_check(); }

 private:
  // ---- lifecycle.cc
  plugin::Status finish_open();
  void assemble();
  void transfer_leadership();
  void finish_locks();
  void end_calls(uint64_t deadline_ns);

  // ---- assembly.cc
  void assemble_pipeline();
  void assemble_cluster();
  void assemble_leases();

  // ---- server.cc
  Pipeline::Events pipeline_events();
  ApplyQueue::Events apply_events();
  mvcc::Store::Events store_events();
  void on_members_changed();
  void on_auth_changed();
  void wake_writers();
  void on_removed();
  void housekeeping();
  void end_stalled_calls();
  void permit_exit() const;
  void confirm_tokens();
  void sweep_v2_keys();
  void fatal(const std::string& why);

  NodeEvents events_;
  Replica replica_;
  ServiceContext context_;
  Bootstrap bootstrap_;
  StateRepair repair_;
  ReadyGate gate_;
  std::unique_ptr<LeaseKeeper> leases_;
  PeerService peer_service_;
  NodeMonitor monitor_{replica_, context_, repair_};
  Standby standby_{{replica_.env, replica_.state, replica_.replication.reads, replica_.replication.proposals,
                    replica_.replication.apply_queue, replica_.hub},
                   context_,
                   [this] { leases_->take_over(); }};
  DirectoryMonitor directory_monitor_{replica_.env.runtime, [this](const std::string& error) {
                                        replica_.replication.appender->set_directory_error(error);
                                      }};
  std::unique_ptr<Compactor> compactor_;
  const uint64_t started_ns_ = replica_.env.now_ns();
  TimerId housekeeping_timer_ = 0;
  TimerId drain_timer_ = 0;
  Task drained_;
  uint64_t auth_generation_ = 0;   // that open calls were checked against
  bool sweeping_v2_keys_ = false;  // an entry that expires keys awaits its outcome
  bool confirming_tokens_ = false;
  bool removed_ = false;
  uint64_t removed_ns_ = 0;
  MemberId leader_;  // as Raft last reported it; 0: none
};

}  // namespace quorate::server
