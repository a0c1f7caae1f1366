// What a member does when it or its cluster is unhealthy, as pure functions of facts. MemberHealth gathers
// the facts, and docs/adr/0026-sick-members.md has the reasons. The defaults describe a healthy follower.
#pragma once

#include <cstdint>

namespace quorate::server::health_rules {

// Cheap to gather, because every request needs them.
struct Facts {
  bool is_leader = false;
  bool knows_leader = true;
  bool is_leaderless = false;  // for three election timeouts
  bool has_just_resigned = false;

  bool log_is_full = false;  // or takes no appends because its directory is gone
  bool directory_is_lost = false;
  bool engine_is_full = false;
  bool engine_has_failed = false;
  // Applied writes that the engine has not synced: three quarters of their budget, and all of it.
  bool unsynced_is_high = false, unsynced_is_at_limit = false;
  bool log_memory_is_high = false;  // twice the budget for lagging members

  // A disk operation in flight has passed these thresholds of DiskHealth, which ascend.
  bool disk_is_blocked = false, disk_is_slow = false, disk_is_stalled = false;
  bool disk_is_sick = false;           // blocked, and that is no single hiccup
  bool is_slower_than_leader = false;  // a disk is sick, or just was, and the leader's are much faster
  bool others_can_serve = true;        // they are a majority that works, without this member

  bool state_is_lost = false;
  bool awaits_snapshot = false;  // it fetches one, or has no space for one
};

// What only a leader knows.
struct LeaderFacts {
  bool hears_majority = true;
  bool has_successor = true;  // a connected voter would accept leadership
  bool has_faster_successor = false;
  bool has_faster_majority = false;  // that can persist its votes
  bool others_can_elect = true;      // without this member's vote
  bool has_just_transferred = false;
  bool must_endure_slowness = false;  // the last transfer for slowness is too recent
  bool has_uncommitted = false, has_unapplied = false;
  // Of the first uncommitted entry.
  uint64_t commit_wait_ns = 0, entry_bytes = 0;
};

inline constexpr uint64_t kLateCommitNs = 1'000'000'000;

constexpr bool is_out_of_space(const Facts& f) { return f.log_is_full || f.engine_is_full; }

// Memory keeps what a full engine does not take, up to a limit.
constexpr bool cannot_store(const Facts& f) {
  return f.log_is_full || (f.engine_is_full && f.unsynced_is_high);
}

enum class Admission { kAccept, kBusy, kNoSpace, kNoDirectory, kStopped };

// The leader decides whether there is space. A follower need only apply the write, to learn its outcome.
constexpr Admission admit_write(const Facts& f) {
  if (f.engine_has_failed) return Admission::kStopped;
  if (f.directory_is_lost) return Admission::kNoDirectory;
  if (f.is_leader ? is_out_of_space(f) : cannot_store(f)) return Admission::kNoSpace;
  // The followers commit without a leader whose disk hangs, and it keeps all that they commit.
  const bool is_overrun = f.is_leader && f.disk_is_blocked && f.log_memory_is_high;
  // A leader with an equal disk keeps its followers at its own mark, so they need a higher one.
  const bool is_behind = f.is_leader ? f.unsynced_is_high : f.unsynced_is_at_limit;
  return is_behind || is_overrun ? Admission::kBusy : Admission::kAccept;
}

// A leader refuses new writes earlier, and applies the others so that their clients get a response.
constexpr bool must_pause_apply(const Facts& f) { return !f.is_leader && f.unsynced_is_at_limit; }

// A backlog that cannot shrink must not slow the leader, which may need this member's log for its majority.
constexpr bool may_delay_acks(const Facts& f) { return !f.engine_is_full && !f.state_is_lost; }

constexpr bool follows_leader(const Facts& f) { return f.knows_leader && !f.is_leader; }

constexpr bool cannot_follow(const Facts& f) {
  return follows_leader(f) && (cannot_store(f) || f.is_slower_than_leader);
}

// The leader serves this member's clients.
constexpr bool must_proxy(const Facts& f) {
  return cannot_follow(f) || (follows_leader(f) && f.awaits_snapshot);
}

// Clients move to another member only when their calls end.
constexpr bool must_end_calls(const Facts& f) {
  return f.disk_is_stalled && cannot_follow(f) && f.others_can_serve;
}

// Watches and backups cannot be proxied. A member that is merely slow serves them slowly.
constexpr bool must_refuse_streams(const Facts& f) {
  return must_end_calls(f) || (follows_leader(f) && (cannot_store(f) || f.awaits_snapshot));
}

// Load balancers send new clients elsewhere.
constexpr bool is_unready(const Facts& f) {
  return must_refuse_streams(f) || (must_proxy(f) && f.others_can_serve);
}

constexpr bool may_campaign(const Facts& f) {
  return !must_pause_apply(f) && !f.log_is_full && !f.state_is_lost;
}

// It accepts no transfer, and campaigns only after the others. As a leader it could still serve reads.
constexpr bool declines_leadership(const Facts& f) {
  return is_out_of_space(f) || f.disk_is_blocked || f.has_just_resigned;
}

// Clients may be unable to renew their leases: many wait for a write before they send the next renewal. A
// follower counts down the leases that have a checkpoint.
constexpr bool must_pause_leases(const Facts& f, const LeaderFacts& l) {
  if (!f.is_leader) return f.is_leaderless;
  return !l.hears_majority || (l.has_unapplied && (f.disk_is_slow || l.commit_wait_ns > kLateCommitNs));
}

// Without a faster majority, a transfer would only depose a leader that can still renew leases.
constexpr bool has_faster_replacement(const Facts& f, const LeaderFacts& l) {
  return f.disk_is_sick && l.has_faster_majority && l.has_faster_successor;
}

enum class TransferReason { kNone, kSlowDisk, kFullDisk };

constexpr TransferReason transfer_reason(const Facts& f, const LeaderFacts& l) {
  if (!f.is_leader || !l.has_successor || l.has_just_transferred) return TransferReason::kNone;
  if (has_faster_replacement(f, l) && !l.must_endure_slowness) return TransferReason::kSlowDisk;
  // If too many logs are full to commit what was sent, a new leader could not even serve reads.
  if (f.log_is_full && l.has_uncommitted) return TransferReason::kNone;
  return is_out_of_space(f) ? TransferReason::kFullDisk : TransferReason::kNone;
}

// Some networks lose only large packets. Heartbeats arrive, so no follower campaigns, but entries do not.
constexpr bool must_resign(const Facts& f, const LeaderFacts& l) {
  constexpr uint64_t kSecondNs = 1'000'000'000, kMinBytesPerSecond = 64 << 10;
  const uint64_t timeout_ns = 10 * kSecondNs + l.entry_bytes * kSecondNs / kMinBytesPerSecond;
  return f.is_leader && l.commit_wait_ns >= timeout_ns && l.others_can_elect;
}

}  // namespace quorate::server::health_rules
