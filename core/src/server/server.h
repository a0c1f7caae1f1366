// A node: builds the components, wires them together, and stops them. It alone holds all five parts of a
// member:
//
//   MemberEnv        options, directory, host's services   RaftStorage      Raft and its log
//   MemberStatus     whether it serves                     Replication      what drives Raft
//   ReplicatedState  what the log has built
//
// The work is done by the classes that it gives those parts to:
//
//   Bootstrap        opens the data directory              RpcServer        calls of clients
//   PeerService      requests of other members             StateRepair      checks and replaces the state
//   NodeMonitor      health checks and metrics             ReadyGate        when clients are served
//   Standby          follows another cluster               LeaseKeeper      when leases end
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
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/node_monitor.h"
#include "server/peer_service.h"
#include "server/ready_gate.h"
#include "server/repair.h"
#include "server/rpc/rpc_server.h"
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
    if (status_.is_joining()) bootstrap_.on_call_while_joining(info);
    context_.dispatcher().on_call(info, writer, out);
  }
  void begin() override;
  void drain(Task done) override;
  plugin::Status close() override;
  uint64_t member_id() const override { return state_.membership.self; }
  uint64_t cluster_id() const override { return state_.membership.cluster_id; }
  telemetry::Monitor& monitor() override { return monitor_; }
  void set_limits(CallerLimits limits) override {
    context_.quotas().set_quotas(std::exchange(limits.quotas, {}));
    context_.load().set_limits(std::move(limits));
  }

  // ---- For tests and the simulator
  MemberEnv& env() { return env_; }
  const MemberStatus& status() const { return status_; }
  ReplicatedState& state() { return state_; }
  RaftStorage& storage() { return storage_; }
  Replication& replication() { return replication_; }
  watch::Hub& hub() { return *hub_; }
  Snapshots& snapshots() { return *repair_.snapshots(); }
  ServiceContext& context() { return context_; }
  SelfCheck& self_check() { return repair_.self_check(); }

 private:
  // ---- lifecycle.cc
  plugin::Status finish_open();
  void assemble();
  Compactor::Hooks compactor_hooks();
  void transfer_leadership();
  void finish_locks();
  void end_calls(uint64_t deadline_ns);
  void finish_log(uint64_t deadline_ns, Task done);

  // ---- assembly.cc
  void assemble_pipeline();
  void assemble_cluster();
  void assemble_leases();

  // ---- server.cc
  Pipeline::Events pipeline_events();
  ApplyQueue::Events apply_events();
  mvcc::Store::Events store_events();
  void on_members_changed();
  void on_compacted();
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
  MemberEnv env_;
  MemberStatus status_;
  ReplaceableState state_{env_.options};
  RaftStorage storage_;
  Replication replication_;
  Late<watch::Hub> hub_;
  RpcServer rpc_;
  ServiceContext& context_ = rpc_.context();
  Bootstrap bootstrap_;
  StateRepair repair_;
  ReadyGate gate_;
  std::unique_ptr<LeaseKeeper> leases_;
  PeerService peer_service_;
  NodeMonitor monitor_{{env_, status_, state_, storage_.raft, storage_.wal, replication_.appender,
                        replication_.member_health, replication_.proposals, replication_.cluster, hub_},
                       context_,
                       repair_};
  Standby standby_{{env_, state_, replication_.reads, replication_.proposals, replication_.apply_queue, hub_},
                   context_,
                   [this] { leases_->take_over(); }};
  DirectoryMonitor directory_monitor_{
      env_.runtime, [this](const std::string& error) { replication_.appender->set_directory_error(error); }};
  std::unique_ptr<Compactor> compactor_;
  const uint64_t started_ns_ = env_.now_ns();
  TimerId housekeeping_timer_ = 0;
  TimerId drain_timer_ = 0;
  Task drained_;
  uint64_t auth_generation_ = 0;   // that open calls were checked against
  int64_t compacted_ = 0;          // the revision of which open calls were notified
  bool sweeping_v2_keys_ = false;  // an entry that expires keys awaits its outcome
  bool confirming_tokens_ = false;
  bool removed_ = false;
  uint64_t removed_ns_ = 0;
  MemberId leader_;  // as Raft last reported it; 0: none
};

}  // namespace quorate::server
