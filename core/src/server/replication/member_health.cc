#include "server/replication/member_health.h"

#include <algorithm>

#include "base/buggify.h"
#include "base/durations.h"
#include "server/replication/snapshots.h"

namespace quorate::server {
namespace {

namespace rules = health_rules;

template <typename Predicate>
bool holds_for_majority(const raft::Config& config, const Predicate& predicate) {
  const auto vote = [&](MemberId id) { return std::optional<bool>(predicate(id)); };
  return raft::joint_vote(config.voters, config.voters_outgoing, vote) == raft::VoteResult::kWon;
}

}  // namespace

MemberHealth::MemberHealth(Parts parts, DiskHealth disks)
    : parts_(std::move(parts)),
      election_ns_(parts_.options.election_ms * 1'000'000),
      max_unsynced_bytes_(parts_.options.budget.unsynced_writes()),
      max_log_bytes_(2 * parts_.options.budget.lagging_log()),
      disks_(std::move(disks)) {}

void MemberHealth::sample_disks() {
  const wal::Stats log = parts_.wal.stats();
  disks_.update({.now_ns = now_ns(),
                 .log_since_ns = log.waiting_since_ns != 0 ? log.waiting_since_ns : UINT64_MAX,
                 .read_since_ns = parts_.state.store().reading_since_ns(),
                 .engine_write_since_ns = parts_.state.store().writing_since_ns(),
                 .writes_wait_for_engine = facts().unsynced_is_high,
                 .is_defragmenting = parts_.state.store().is_compacting_engine(),
                 .slow_log_syncs = log.slow_syncs,
                 .last_slow_log_sync_ns = log.last_slow_sync_ns,
                 .stuck_read_ns = parts_.stuck_read_ns != nullptr ? parts_.stuck_read_ns->load() : 0,
                 .is_in_large_entry = is_in_large_entry(),
                 .large_entry_waits = is_in_large_entry() && parts_.state.store().must_pause_parts()});
  QUORATE_ASSERT(disks_.is_blocked() || !disks_.is_waiting_long(), "a slow disk counts as blocked");
  QUORATE_ASSERT(disks_.is_waiting_long() || !disks_.is_stalled(), "a stalled disk counts as slow");
}

bool MemberHealth::is_in_large_entry() const { return parts_.state.store().in_parts(); }

// A write that is forwarded during a large entry waits for its end, so a slow engine must not be sampled
// first.
bool MemberHealth::is_slower_than(MemberId member) const {
  return (disks_.is_lagging() && disks_.is_healthier(member)) ||
         (disks_.has_slow_engine() && is_in_large_entry() && disks_.has_faster_engine(member));
}

// A member that has space is about to lead, so writes wait for that and are not refused.
[[gnu::noinline]] bool MemberHealth::yields_for_space() const {
  const raft::Leader* leader = parts_.raft.as_leader();
  return leader != nullptr && (leader->transfer_to || rules::transfer_reason(facts(), leader_facts()) !=
                                                          rules::TransferReason::kNone);
}

void MemberHealth::sample_commits() {
  const Index commit = parts_.raft.commit_index();
  if (parts_.raft.is_leader() && commit != parts_.raft.log().last().index && commit == last_commit_) return;
  last_commit_ = commit;
  last_commit_ns_ = now_ns();
}

uint64_t MemberHealth::disk_delay_ns(MemberId member) const {
  return member == parts_.raft.id() ? disks_.delay_ns() : disks_.delay_ns(member);
}

// The margin tells a member that stalled at the same time from one that works.
bool MemberHealth::can_replace(MemberId member, MemberId sick) const {
  const uint64_t limit_ns = std::clamp(disk_delay_ns(sick) / 2, disks_.stalled_ns() / 2, disks_.stalled_ns());
  return member != sick && std::max(disk_delay_ns(member), now_ns() - last_commit_ns_) < limit_ns;
}

void MemberHealth::sample_fitness() {
  const raft::RaftCore& raft = parts_.raft;
  if (now_ns() >= commit_marked_ns_ + std::max(election_ns_, kSecond)) {
    commit_marked_ns_ = now_ns();
    older_commit_ = std::exchange(newer_commit_, raft.commit_index());
  }
  const bool is_slower = disks_.is_persistently_slow() && disks_.is_healthier(raft.leader());
  fitness_ = {.is_behind = is_slower || must_proxy() || parts_.state.store().applied() < older_commit_};
  for (const MemberId id : raft.config().voters)
    fitness_.unreachable_voters += id != raft.id() && !parts_.is_connected(id);
}

LeaderPreference::Obstacle MemberHealth::obstacle_of(MemberId member, const raft::Progress& progress) const {
  using enum LeaderPreference::Obstacle;
  const auto reported = reported_fitness_.find(member);
  if (reported == reported_fitness_.end() || !parts_.is_connected(member) ||
      disks_.reported_at_ns(member) + election_ns_ < now_ns())
    return kUnreachable;
  if (reported->second.unreachable_voters > fitness_.unreachable_voters) return kPartitioned;
  // A member also declines during a hiccup, which only delays a transfer.
  const uint64_t delay_ns = disks_.reported_delay_ns(member);
  if (delay_ns > election_ns_ || (progress.declines && delay_ns < disks_.blocked_ns())) return kUnhealthy;
  return reported->second.is_behind || progress.match < older_commit_ ? kBehind : kNone;
}

void MemberHealth::forget(MemberId member) {
  disks_.forget(member);
  preference_.forget(member);
  reported_fitness_.erase(member);
}

void MemberHealth::sample_members() {
  const raft::RaftCore& raft = parts_.raft;
  const auto is_replaceable = [&](MemberId sick) {
    return holds_for_majority(raft.config(), [&](MemberId id) { return can_replace(id, sick); });
  };
  sample_fitness();
  needed_.clear();
  if (const raft::Leader* leader = raft.as_leader()) {
    for (const auto& [id, progress] : leader->members) {
      if (!is_replaceable(id)) needed_.push_back(id);
      preference_.observe(id, obstacle_of(id, progress), now_ns());
    }
    others_can_serve_ = is_replaceable(raft.id());
  } else {
    others_can_serve_ = raft.leader() && !is_needed_ && can_replace(raft.leader(), raft.id());
  }
}

void MemberHealth::on_received(MemberId from, const raft::Message& message) {
  if (const auto* heartbeat = std::get_if<raft::Heartbeat>(&message)) {
    disks_.on_report(from, {heartbeat->disk_delay_ms, heartbeat->engine_write_ms}, now_ns());
    if (heartbeat->term >= parts_.raft.term()) is_needed_ = heartbeat->is_needed;
  } else if (const auto* response = std::get_if<raft::HeartbeatResponse>(&message)) {
    disks_.on_report(from, {response->disk_delay_ms, response->engine_write_ms}, now_ns());
    reported_fitness_[from] = {response->is_behind, response->unreachable_voters};
  } else if (const auto* transfer = std::get_if<raft::TimeoutNow>(&message)) {
    if (transfer->is_requested && transfer->term == parts_.raft.term()) preference_.suspend(now_ns());
  }
}

void MemberHealth::annotate(raft::Envelope& envelope) {
  const auto add_report = [this](auto& message) {
    // A sync may have blocked the loop since the last sample.
    if (parts_.wal.stats().last_sync_ns > kSecond / 100) sample_disks();
    const DiskHealth::Report report = disks_.report();
    message.disk_delay_ms = report.delay_ms;
    message.engine_write_ms = report.engine_write_ms;
  };
  if (auto* heartbeat = std::get_if<raft::Heartbeat>(&envelope.message)) {
    add_report(*heartbeat);
    heartbeat->is_needed = std::ranges::find(needed_, envelope.to) != needed_.end();
  } else if (auto* response = std::get_if<raft::HeartbeatResponse>(&envelope.message)) {
    add_report(*response);
    response->is_behind = fitness_.is_behind;
    response->unreachable_voters = fitness_.unreachable_voters;
  }
}

// Every member counts the leaders that left with a slow disk, because any of them may lead next.
void MemberHealth::on_leader(MemberId leader) {
  preference_.on_leader(leader, now_ns());
  const MemberId previous = std::exchange(leader_, leader);
  if (previous == leader) return;
  const bool was_own = previous == parts_.raft.id();
  if ((was_own ? disks_.delay_ns() : disks_.reported_delay_ns(previous)) <= disks_.blocked_ns()) return;
  const uint64_t calm_ns = now_ns() - std::exchange(slow_transfer_ns_, now_ns());
  if (calm_ns > slow_transfers_.pause_ns() + 600 * kSecond) slow_transfers_ = {};
  slow_transfers_.add();
}

// A disk that hangs must not keep the leadership for the whole pause.
bool MemberHealth::must_endure_slowness() const {
  if (slow_transfers_.count() == 0) return false;
  const uint64_t hung_ns = std::min(election_ns_ << slow_transfers_.count(), election_ns_ + 30 * kSecond);
  return now_ns() < slow_transfer_ns_ + slow_transfers_.pause_ns() && disks_.slowest().wait_ns < hung_ns;
}

bool MemberHealth::take_log_probe() {
  if (now_ns() < probed_ns_ + disks_.blocked_ns() / 4) return false;
  probed_ns_ = now_ns();
  const uint64_t syncs = parts_.wal.stats().syncs;
  return std::exchange(syncs_at_probe_, syncs) == syncs && disks_.is_compared() && parts_.wal.idle() &&
         !is_out_of_space();
}

bool MemberHealth::sample_leader() {
  if (parts_.raft.leader()) {
    no_leader_since_ns_ = 0;
    is_leaderless_ = false;
    return false;
  }
  if (no_leader_since_ns_ == 0) no_leader_since_ns_ = now_ns();
  return time_without_leader_ns() >= 3 * election_ns_ && !std::exchange(is_leaderless_, true);
}

bool MemberHealth::had_leader_recently() const {
  const auto was_heard = [this](MemberId id) {
    return id == parts_.raft.id() || disks_.reported_at_ns(id) + election_ns_ > now_ns();
  };
  return leader_ == parts_.raft.id() ? holds_for_majority(parts_.raft.config(), was_heard)
                                     : was_heard(leader_);
}

void MemberHealth::on_resigned() { resigned_ns_ = last_commit_ns_ = now_ns(); }

uint64_t MemberHealth::time_without_leader_ns() const {
  return no_leader_since_ns_ == 0 ? 0 : now_ns() - no_leader_since_ns_;
}

bool MemberHealth::lacks_snapshot_space() const {
  const Index index = parts_.snapshots ? parts_.snapshots->no_room_for() : Index();
  return index && (index > parts_.state.store().applied() || parts_.raft.rebuilding());
}

rules::Facts MemberHealth::facts() const {
  const raft::RaftCore& raft = parts_.raft;
  const MemberId leader = raft.leader();
  const mvcc::EngineState engine = parts_.state.store().engine_state();
  const uint64_t unsynced = parts_.state.store().retained_bytes();
  return {.is_leader = raft.is_leader(),
          .knows_leader = static_cast<bool>(leader),
          .is_leaderless = is_leaderless_,
          .has_just_resigned = resigned_ns_ != 0 && now_ns() < resigned_ns_ + 5 * election_ns_,
          .log_is_full = parts_.appender.is_full() || !parts_.appender.directory_error().empty(),
          .directory_is_lost = !parts_.appender.directory_error().empty(),
          .engine_is_full = engine == mvcc::EngineState::kNoSpace,
          .engine_has_failed = engine == mvcc::EngineState::kFailed,
          .unsynced_is_high = unsynced >= max_unsynced_bytes_ / 4 * 3,
          .unsynced_is_at_limit = unsynced >= max_unsynced_bytes_,
          .log_memory_is_high = raft.log().bytes() > max_log_bytes_,
          .disk_is_blocked = disks_.is_blocked(),
          .disk_is_slow = disks_.is_waiting_long(),
          .disk_is_stalled = disks_.is_stalled(),
          .disk_is_sick = disks_.is_sick(),
          .is_slower_than_leader = is_slower_than(leader),
          .others_can_serve = others_can_serve_,
          .state_is_lost = raft.rebuilding(),
          .awaits_snapshot = lacks_snapshot_space() || (parts_.snapshots && parts_.snapshots->fetching())};
}

rules::LeaderFacts MemberHealth::leader_facts() const {
  const raft::RaftCore& raft = parts_.raft;
  const raft::Leader* leader = raft.as_leader();
  if (leader == nullptr) return {};
  const uint64_t now = now_ns();
  const uint64_t recently_ns = std::max<uint64_t>(3 * parts_.options.heartbeat_ms, 500) * 1'000'000;
  const auto was_heard = [&](MemberId id) {
    return id == raft.id() || disks_.reported_at_ns(id) + recently_ns > now;
  };
  // The leader's own vote counts if only its engine is slow.
  const auto is_fast = [&](MemberId id) {
    return id == raft.id() ? 3 * disks_.wal().delay_ns < disks_.engine().delay_ns : disks_.is_healthier(id);
  };
  // The leader has the longest log, and votes for nobody. A member that declines may be unable to persist a
  // vote.
  const auto would_vote = [leader](MemberId id) {
    const auto at = leader->members.find(id);
    return at != leader->members.end() && at->second.recent_active && !at->second.declines;
  };
  // Raft normally gives a transfer up after one election timeout.
  const uint64_t pause_ns = 2 * election_ns_;
  const bool has_successor = static_cast<bool>(successor());
  const Index commit = raft.commit_index(), last = raft.log().last().index;
  return {.hears_majority = holds_for_majority(raft.config(), was_heard),
          .has_successor = has_successor,
          .has_faster_successor = static_cast<bool>(successor(true)),
          .has_faster_majority = holds_for_majority(raft.config(), is_fast),
          .others_can_elect = has_successor && holds_for_majority(raft.config(), would_vote),
          .has_just_transferred = last_transfer_ns_ != 0 && now - last_transfer_ns_ < pause_ns,
          .must_endure_slowness = must_endure_slowness(),
          .has_uncommitted = commit < last,
          .has_unapplied = parts_.state.store().applied() < last,
          // A single member takes no samples.
          .commit_wait_ns = parts_.state.membership.members().size() == 1 ? 0 : now - last_commit_ns_,
          .entry_bytes = commit < last ? raft.log().at(commit + 1).bytes() : 0};
}

MemberId MemberHealth::successor(bool must_be_faster) const {
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader == nullptr) return MemberId();
  MemberId best;
  std::pair<uint32_t, Index> best_merit;
  for (const auto& [id, progress] : leader->members) {
    if (must_be_faster && !disks_.is_healthier(id)) continue;
    const std::pair merit(preference_.is_fit(id) ? 1 + parts_.raft.priority(id) : 0, progress.match);
    if (best && merit <= best_merit) continue;
    if (!parts_.raft.config().voters.contains(id) || progress.declines || !parts_.is_connected(id)) continue;
    best = id;
    best_merit = merit;
  }
  return best;
}

// These run for every request or message. Inlining lets the compiler drop the facts that a rule does not
// read.
[[gnu::flatten]] bool MemberHealth::is_out_of_space() const { return rules::is_out_of_space(facts()); }
[[gnu::flatten]] rules::Admission MemberHealth::admit_write() const {
  const rules::Admission admission = rules::admit_write(facts());
  return admission == rules::Admission::kNoSpace && yields_for_space() ? rules::Admission::kBusy : admission;
}
[[gnu::flatten]] bool MemberHealth::must_pause_apply() const { return rules::must_pause_apply(facts()); }
[[gnu::flatten]] bool MemberHealth::must_proxy() const { return rules::must_proxy(facts()); }
[[gnu::flatten]] bool MemberHealth::may_campaign() const { return rules::may_campaign(facts()); }
[[gnu::flatten]] bool MemberHealth::declines_leadership() const {
  return rules::declines_leadership(facts());
}

bool MemberHealth::may_delay_acks() const { return rules::may_delay_acks(facts()); }
bool MemberHealth::must_end_calls() const { return rules::must_end_calls(facts()); }
bool MemberHealth::must_refuse_streams() const { return rules::must_refuse_streams(facts()); }
bool MemberHealth::is_unready() const { return rules::is_unready(facts()); }
bool MemberHealth::must_pause_leases() const { return rules::must_pause_leases(facts(), leader_facts()); }

// A commit may wait for a sync in flight and then for its own, and so would the next leader's.
bool MemberHealth::must_resign() const {
  rules::LeaderFacts leader = leader_facts();
  uint64_t sync_ns = 0;
  for (const MemberId id : parts_.raft.config().voters)
    sync_ns = std::max(sync_ns, std::min(disks_.reported_delay_ns(id), 3 * election_ns_));
  leader.commit_wait_ns -= std::min(leader.commit_wait_ns, 2 * sync_ns);
  return rules::must_resign(facts(), leader);
}

bool MemberHealth::is_equally_slow(MemberId member) const {
  const uint64_t delay_ns = disks_.reported_delay_ns(member);
  return delay_ns >= disks_.blocked_ns() && delay_ns <= 3 * disks_.delay_ns();
}

MemberHealth::Transfer MemberHealth::wanted_transfer() const {
  rules::Facts own = facts();
  rules::LeaderFacts others = leader_facts();
  const bool prefers_faster = rules::has_faster_replacement(own, others);
  if (own.is_leader && !prefers_faster && buggify("server: the log's disk seems to stall", 200))
    own.disk_is_sick = others.has_faster_majority = others.has_faster_successor = true;
  const rules::TransferReason reason = rules::transfer_reason(own, others);
  if (reason == rules::TransferReason::kNone) return {};
  const MemberId target = successor(prefers_faster);
  QUORATE_ASSERT(target && target != parts_.raft.id(), "a transfer has another member as its target");
  return {reason, target};
}

}  // namespace quorate::server
