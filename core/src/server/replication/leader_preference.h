// When a leader transfers leadership to a voter of higher priority (docs/adr/0032-leader-priority.md). It
// takes no action itself, and is given the time. Every member has one, because any may lead next. [loop]
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "raft/raft.h"
#include "server/replication/transfer_backoff.h"

namespace quorate::server {

class LeaderPreference {
 public:
  enum class Obstacle { kNone, kUnreachable, kPartitioned, kUnhealthy, kBehind, kMoved, kWaiting, kBusy };
  static const char* name_of(Obstacle obstacle);
  static constexpr uint64_t kSuspensionNs = 600'000'000'000;

  // Borrows `raft`, which has the priorities.
  explicit LeaderPreference(const raft::RaftCore& raft) : raft_(raft) {}

  void on_leader(MemberId leader, uint64_t now_ns);
  // The leader's view of a follower, at each tick. REQUIRES: `obstacle` <= kBehind.
  void observe(MemberId member, Obstacle obstacle, uint64_t now_ns);
  // Work is under way that a change of leader would undo.
  void set_busy(bool is_busy) { is_busy_ = is_busy; }
  // An operator has chosen this member.
  void suspend(uint64_t now_ns) { suspended_until_ns_ = now_ns + kSuspensionNs; }
  void on_transfer(MemberId target);
  void forget(MemberId member) { members_.erase(member); }

  // ---- At the leader
  bool is_fit(MemberId member) const;
  struct Verdict {
    MemberId member;
    Obstacle obstacle;
    uint64_t wait_ns;  // at least
  };
  // Of each voter with a higher priority, the highest first.
  std::vector<Verdict> preferred(uint64_t now_ns) const;
  // Who should be handed the leadership now; 0: nobody.
  MemberId target(uint64_t now_ns) const;

 private:
  struct Member {
    Obstacle obstacle = Obstacle::kUnreachable;
    std::optional<uint64_t> fit_since_ns;
    TransferBackoff hand_overs;
  };

  const raft::RaftCore& raft_;
  std::map<MemberId, Member> members_;
  MemberId leader_, handed_to_;
  uint64_t leader_since_ns_ = 0, suspended_until_ns_ = 0;
  bool is_busy_ = false;
};

}  // namespace quorate::server
