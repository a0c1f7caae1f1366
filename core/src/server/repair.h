// Keeps the member's state valid. It compares the state with the other members', and replaces it with a
// snapshot when it is damaged, differs from the majority's, or is too old for the leader's log. While the
// state is invalid, clients are refused. On the leader it also serves other members' requests for a snapshot.
//
// [loop]
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/integrity/contents_check.h"
#include "server/integrity/self_check.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/replication/snapshots.h"
#include "server/rpc/call_registry.h"
#include "server/state/replicated_state.h"
#include "watch/hub.h"

namespace quorate::server {

class StateRepair {
 public:
  struct Parts {
    MemberEnv& env;
    MemberStatus& status;
    ReplaceableState& state;
    Late<raft::RaftCore>& raft;
    Late<wal::Wal>& wal;
    const wal::Metadata& metadata;
    const Late<MemberHealth>& member_health;
    Late<Scheduler>& scheduler;
    Late<LeaderClient>& leader_client;
    Late<LogRetention>& retention;
    Late<Pipeline>& pipeline;
    Late<VoteGuard>& vote_guard;
    Late<Cluster>& cluster;
    Late<watch::Hub>& hub;
  };
  struct Hooks {
    std::function<mvcc::Store::Events()> store_events;
    std::function<void()> on_installed;  // a snapshot has replaced the state, the member list included
    std::function<void(const std::string& why)> on_fatal;
  };
  StateRepair(const Parts& parts, CallRegistry& calls, Hooks hooks)
      : parts_(parts), calls_(calls), hooks_(std::move(hooks)) {}

  // Makes the Snapshots and the checks. The arguments are those of OpenResult.
  void assemble(Index replay_until, const std::string& damaged_store);
  // Asks the leader for a snapshot, again and again, for as long as the state or the log is lost.
  void ask_for_snapshot();
  // To be called periodically: starts a repair that has waited for a source.
  void tick();
  // Cancels the timer, and closes the stores that were replaced.
  void close();

  SelfCheck& self_check() { return *self_check_; }
  // Empty before assemble(). The Server resets it, at its place in the order of a stop.
  Late<Snapshots>& snapshots() { return snapshots_; }

  // ---- Events
  // The state is invalid as of `index`.
  void rebuild(std::string_view why, Index index);
  // The leader lacks entries that are committed here.
  void on_contradicted();
  // The engine does not hold what was written to it.
  void on_damage(const std::string& why);
  void on_proof(const mvcc::Proof& proof);
  void on_synced(Index index);
  // The log's Base of an installed snapshot is durable.
  void on_base();
  void on_ready();
  void on_not_leader();

  // ---- Requests of other members
  // `log`: see Question::kSnapshot. This member leads.
  void on_snapshot_request(MemberId member, std::string_view log);
  // State hashes, record proofs and snapshot chunks. False: an unknown method.
  bool on_request(peer::Request& request, peer::Answer& answer);

 private:
  Snapshots::Hooks snapshot_hooks();
  void offer_snapshot(MemberId member, const raft::SnapshotMeta& meta);
  void install(Received received);
  void drop_damaged();
  bool has_source() const;
  void on_verdict(Verdict verdict, Index index);
  void on_other_contents(Verdict verdict, const mvcc::Proof& own);
  void announce_health(Index index);
  void ask_to_be_passed(raft::RaftLog::Position leaders);

  const Parts parts_;
  CallRegistry& calls_;
  const Hooks hooks_;
  Late<Snapshots> snapshots_;
  std::unique_ptr<SelfCheck> self_check_;
  std::unique_ptr<ContentsCheck> contents_check_;
  std::vector<ReplaceableState::Store> replaced_;  // by a snapshot whose Base is not durable yet
  Index replay_until_;                    // 0: the engine has synced all that was rebuilt from the log
  std::map<MemberId, uint64_t> helping_;  // members that asked for a snapshot, and when they last did
  TimerId timer_ = 0;
  Term contradicted_in_;  // the term for which it was logged
};

}  // namespace quorate::server
