// Decides when a member serves. After a start or a snapshot it first catches up: it applies everything that
// was ever acknowledged, and checks its state against the other members'. It is ready once the cluster also
// knows its name and client URLs.
//
// [loop]
#pragma once

#include <functional>
#include <string>

#include "server/bootstrap.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/repair.h"
#include "server/root_setup.h"
#include "server/rpc/service_context.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class ReadyGate {
 public:
  struct Parts {
    const MemberEnv& env;
    MemberStatus& status;
    const ReplicatedState& state;
    auth::TokenTable& tokens;
    const Late<raft::RaftCore>& raft;
    const wal::Metadata& metadata;
    const Late<MemberHealth>& member_health;
    const Late<Cluster>& cluster;
    Late<ReadBarriers>& reads;
    Late<Proposals>& proposals;
    Late<ApplyQueue>& apply_queue;
    const OpenResult& opened;
  };
  struct Hooks {
    std::function<void()> on_serving;  // see NodeEvents; once
    std::function<void()> on_ready;    // the same
    std::function<void(const std::string& why)> on_fatal;
  };
  ReadyGate(const Parts& parts, ServiceContext& context, StateRepair& repair, Hooks hooks)
      : parts_(parts), context_(context), repair_(repair), hooks_(std::move(hooks)) {}

  // Holds serializable reads back until a read index that is taken from now on is applied.
  void catch_up();
  bool caught_up() const { return caught_up_; }
  // The member leads, and has applied the first entry of its term.
  void on_leading();
  // Publishes the client URLs again if a copy of this member has replaced them.
  void tick();
  // The engine has synced up to `index`.
  void on_synced(Index index);
  void close();

 private:
  void first_read(uint64_t attempt);
  void on_caught_up();
  void arm_early_timer();
  bool may_lack_writes() const;
  void admit_clients();
  void on_root_set_up();
  void maybe_ready();
  void publish_self();
  void publish_version();
  void mark_start();
  void drop_members();
  bool awaits_bump() const;

  const Parts parts_;
  ServiceContext& context_;
  StateRepair& repair_;
  const Hooks hooks_;
  RootSetup root_setup_{
      {parts_.env, parts_.status, parts_.state, parts_.proposals},
      {.is_caught_up = [this] { return caught_up_; }, .on_done = [this] { on_root_set_up(); }}};
  uint64_t attempts_ = 0;    // to catch up; only the latest counts
  uint32_t publishing_ = 0;  // proposals that readiness waits for
  TimerId early_timer_ = 0;
  TimerId publish_timer_ = 0;
  Index drop_index_;  // of the entry that drops members, until the engine has synced it
  bool drop_proposed_ = false;
  bool drop_synced_ = false;
  bool caught_up_ = false;
  bool serving_ = false;
  bool ready_ = false;
};

}  // namespace quorate::server
