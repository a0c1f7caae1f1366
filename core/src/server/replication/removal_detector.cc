#include "server/replication/removal_detector.h"

#include "base/assert.h"
#include "telemetry/log.h"

namespace quorate::server {

void RemovalDetector::on_report(MemberId from, bool has_all_data, uint64_t time_without_leader_ns) {
  constexpr uint64_t kLongestElectionNs = 60'000'000'000;
  // A voter that has a leader belongs to a majority. A learner never campaigns, and keeps its last leader.
  const MemberInfo* self = parts_.membership.find(parts_.membership.self);
  if (parts_.raft.leader() && (self == nullptr || !self->is_learner)) return;
  // A restarted majority of the old members would run beside the forced cluster. They stop instead, unless
  // they have had a leader since: then forcing it was the mistake.
  if (has_all_data && !is_superseded() && !has_seen_leader_) {
    superseded_ns_ = parts_.clock.monotonic_ns();
    log_warn(parts_.log,
             "a member was restarted with --force-new-cluster and has all of this member's data; not voting, "
             "and stopping unless another member has seen a leader since",
             {{"remote-peer-id", from}});
  }
  reporters_.insert(from);
  if (is_reported_by_majority() || time_without_leader_ns > kLongestElectionNs) return parts_.on_removed();
  if (std::exchange(has_warned_, true)) return;
  log_warn(parts_.log,
           "a member reports that this one was removed from the cluster; stopping if no leader is found "
           "within a minute",
           {{"remote-peer-id", from}});
}

// Of the other voters.
bool RemovalDetector::is_reported_by_majority() const {
  size_t voters = 0, reports = 0;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (info.is_learner || id == parts_.membership.self) continue;
    ++voters;
    reports += reporters_.count(MemberId(id));
  }
  return 2 * reports > voters;
}

void RemovalDetector::on_peer_had_leader() {
  has_seen_leader_ = true;
  superseded_ns_ = 0;
}

void RemovalDetector::tick() {
  constexpr uint64_t kGraceNs = 2'000'000'000;  // for another member to report a leader
  if (parts_.raft.leader()) superseded_ns_ = 0;
  const uint64_t now = parts_.clock.monotonic_ns();
  if (!is_superseded() || now - superseded_ns_ < kGraceNs) return;
  QUORATE_ASSERT(!reporters_.empty(), "a member stops only after a report");
  superseded_ns_ = now;
  parts_.on_removed();
}

}  // namespace quorate::server
