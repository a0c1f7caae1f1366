// The leader's log and everyone's copy of it: appends (thesis 3.5), commitment (3.6), heartbeats,
// check-quorum.
#include "base/assert.h"
#include "base/buggify.h"
#include "raft/raft.h"

namespace quorate::raft {

// ---- The leader's clock
// --------------------------------------------------------------------------------------------

void RaftCore::tick_leader(Leader& leader) {
  if (leader.transfer_to) tick_transfer(leader);
  if (++leader.quorum_elapsed >= options_.election_ticks) {
    leader.quorum_elapsed = 0;
    if (options_.check_quorum && (!check_quorum(leader) || buggify("raft: a leader steps down"))) {
      ++counters_.lost_quorum;
      become_follower(term_, MemberId(0));
      return;
    }
  }
  if (++leader.heartbeat_elapsed >= options_.heartbeat_ticks) broadcast_heartbeat(leader);
}

void RaftCore::resign() {
  if (!is_leader()) return;
  dirty_ = true;
  become_follower(term_, MemberId(0));
}

// A leader that no majority answers must not go on as if it led (thesis 6.2).
bool RaftCore::check_quorum(Leader& leader) {
  auto active = [&](MemberId id) {
    auto at = leader.members.find(id);
    return std::optional<bool>(id == options_.id || (at != leader.members.end() && at->second.recent_active));
  };
  const bool alive = joint_vote(config_.voters, config_.voters_outgoing, active) == VoteResult::kWon;
  for (auto& [id, progress] : leader.members) progress.recent_active = false;
  return alive;
}

void RaftCore::broadcast_heartbeat(Leader& leader) {
  leader.heartbeat_elapsed = 0;
  held_by_all_ = durable_;
  for (const auto& [id, progress] : leader.members) held_by_all_ = std::min(held_by_all_, progress.match);
  for (auto& [id, progress] : leader.members) {
    const Index known = std::min(commit_, progress.match);
    send(id, Heartbeat{term_, known, leader.read_sequence, held_by_all_});
    // An offer may have been lost; the receiver knows one that it has.
    if (progress.snapshot) send(id, InstallSnapshot{term_, *progress.snapshot});
  }
}

// ---- Sending
// -------------------------------------------------------------------------------------------------------

void RaftCore::append_own(EntryType type, plugin::Buffer data) {
  auto& leader = std::get<Leader>(role_);
  Entry entry{term_, log_.last().index + 1, type, std::move(data)};
  leader.uncommitted_bytes += entry.bytes();
  log_.append(std::move(entry));
}

void RaftCore::fill_appends(Leader& leader) {
  for (auto& [id, progress] : leader.members) fill_appends(leader, id, progress);
}

void RaftCore::fill_appends(Leader& leader, MemberId to, Progress& p) {
  if (p.state == ProgressState::kProbe && !p.probe_sent) send_append(leader, to, p, false);
  if (p.state != ProgressState::kReplicate) return;
  bool sent = false;
  while (p.next <= log_.last().index && p.inflights.bytes() < options_.max_inflight_bytes) {
    if (!send_append(leader, to, p, false)) return;
    sent = true;
    if (buggify("raft: a window of one append")) break;  // the answer moves it on
  }
  // An empty append tells a commit index that is waited for, or finds out that an earlier append was lost.
  if (!sent && (p.nudge || p.sent_commit < std::min(commit_, p.awaited_commit)))
    send_append(leader, to, p, true);
  p.nudge = false;
}

bool RaftCore::send_append(Leader& leader, MemberId to, Progress& p, bool empty) {
  const Index prev = p.next - 1;
  std::optional<Term> prev_term = log_.term_at(prev);
  if (!prev_term) prev_term = retained_term(p, prev);
  // Before the first entry is applied there is nothing to make a snapshot of.
  const bool probes = p.state == ProgressState::kProbe && applied_ > log_.base().index;
  if (!prev_term || (probes && buggify("raft: a snapshot instead of the log"))) {
    p.become_snapshot();
    pending_.need_snapshot.push_back(to);
    return false;
  }
  // A probe needs no entries, so nothing is read for a member that may not take it.
  const bool in_memory = prev >= log_.base().index;
  if (!in_memory && !empty && p.state == ProgressState::kReplicate) {
    want_entries(to, p);
    return false;
  }
  AppendEntries m{term_, prev, *prev_term, commit_, {}};
  const uint64_t most = buggify("raft: appends of one entry") ? 1 : options_.max_append_bytes;
  if (!empty && in_memory && p.next <= log_.last().index)
    m.entries = log_.slice(p.next, log_.last().index, most);
  send_entries(to, p, std::move(m));
  return true;
}

void RaftCore::send_entries(MemberId to, Progress& p, AppendEntries m) {
  if (p.state == ProgressState::kProbe) {
    p.probe_sent = true;
  } else if (!m.entries.empty()) {
    uint64_t bytes = 0;
    for (const Entry& entry : m.entries) bytes += entry.bytes();
    p.next = m.entries.back().index + 1;
    p.inflights.add(m.entries.back().index, bytes);
  }
  p.sent_commit = commit_;
  send(to, std::move(m));
}

void RaftCore::tell_commit(Index index, MemberId member) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  for (auto& [id, progress] : leader->members) {
    if (member && id != member) continue;
    progress.awaited_commit = std::max(progress.awaited_commit, index);
    dirty_ = dirty_ || progress.sent_commit < std::min(commit_, index);
  }
}

void RaftCore::report_unreachable(MemberId member) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  auto at = leader->members.find(member);
  if (at != leader->members.end() && at->second.state == ProgressState::kReplicate) {
    at->second.become_probe();
    at->second.probe_sent = true;  // the next heartbeat's answer shows that it is back
  }
}

void RaftCore::recheck_log(MemberId member, Index last) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  auto at = leader->members.find(member);
  if (at == leader->members.end() || !at->second.match) return;
  Progress& p = at->second;
  if (p.state == ProgressState::kSnapshot && p.match <= last) return;  // that replaces whatever it has
  dirty_ = true;
  const Index kept = std::min(std::exchange(p.match, Index(0)), last);
  p.become_probe();
  p.next = kept + 1;
}

// ---- Following
// -----------------------------------------------------------------------------------------------------

// Whether `from` is the leader of `term`, as far as one can know. Its word ends candidacies and earlier
// terms.
bool RaftCore::accept_leader(MemberId from, Term term) {
  if (term == term_) {
    auto* follower = std::get_if<Follower>(&role_);
    if (is_leader() || (follower != nullptr && follower->leader && follower->leader != from)) {
      ++counters_.second_leader;
      return false;
    }
  }
  become_follower(term, from);
  leader_alive(from);
  return true;
}

const char* RaftCore::malformed(const AppendEntries& m) const {
  constexpr uint64_t kMaxIndex = uint64_t{1} << 62;
  if (m.prev_index.value > kMaxIndex) return "prev_index";
  if (m.prev_term > m.term) return "prev_term";
  Index index = m.prev_index;
  Term term = m.prev_term;
  for (const Entry& entry : m.entries) {
    if (entry.index != index + 1) return "index";
    if (entry.term < term || entry.term > m.term) return "term";
    if (entry.type > EntryType::kNoOp) return "type";
    index = entry.index;
    term = entry.term;
  }
  return nullptr;
}

void RaftCore::receive(MemberId from, AppendEntries& m) {
  if (m.term < term_) {
    // The answer's term tells a leader of the past that it is one.
    ++counters_.stale_term;
    send(from, AppendResponse{term_, true, m.prev_index, {}, {}});
    return;
  }
  if (malformed(m) != nullptr) {
    ++counters_.malformed;
    return;
  }
  if (!accept_leader(from, m.term)) return;
  std::optional<Term> prev_term = log_.term_at(m.prev_index);
  const bool below_base = m.prev_index < log_.base().index;  // committed long ago: nothing to compare
  const bool fits = below_base || prev_term == m.prev_term;
  if (!fits) {
    if (m.prev_index <= commit_) {
      ++counters_.conflict_committed;
      return;
    }
    const RaftLog::Position hint = log_.last_not_above(m.prev_index, m.prev_term);
    send(from, AppendResponse{term_, true, m.prev_index, hint.index, hint.term});
    return;
  }
  const Index matched = m.prev_index + m.entries.size();
  const Index commit = m.commit;
  if (!store_entries(m)) {
    ++counters_.conflict_committed;
    return;
  }
  agreed_ = {agreed_.term == term_ ? std::max(agreed_.index, matched) : matched, term_};
  commit_to(std::min(commit, matched));
  // What is committed here is the leader's too: no need to walk up to it.
  const AppendResponse accepted{term_, false, below_base ? std::max(matched, commit_) : matched, {}, {}};
  send_durable(from, accepted);
}

// Appends what is new and replaces what conflicts. False: a committed entry would be; nothing was changed.
bool RaftCore::store_entries(AppendEntries& m) {
  for (Entry& entry : m.entries) {
    if (entry.index < log_.base().index) continue;
    std::optional<Term> have = log_.term_at(entry.index);
    if (have == entry.term) continue;
    if (entry.index <= commit_) return false;
    if (have) truncate_log(entry.index);
    log_.append(std::move(entry));
  }
  return true;
}

void RaftCore::truncate_log(Index from) {
  QUORATE_ASSERT(from > commit_, "committed entries stay");
  log_.truncate(from);
  durable_ = std::min(durable_, from - 1);
  handed_ = std::min(handed_, from - 1);
  // A task in flight still writes what was just taken back, and a later one the replacement: its completion
  // proves nothing from here on, even if the very same entry comes again (A, B, A).
  for (InFlight& task : in_flight_) task.durable_to = std::min(task.durable_to, from - 1);
  if (!pending_.truncated_from || *pending_.truncated_from > from) pending_.truncated_from = from;
}

// How far this log is known to be the leader's. The leader's word is not enough: it may count on what an
// earlier life has acknowledged, whose disk was set back to other entries (simulator, seed 1138745).
Index RaftCore::agrees_up_to() const {
  if (log_.last().term == term_) return log_.last().index;
  return agreed_.term == term_ ? agreed_.index : Index(0);
}

void RaftCore::receive(MemberId from, Heartbeat& m) {
  if (m.term < term_) {
    ++counters_.stale_term;
    send(from, HeartbeatResponse{term_, 0});
    return;
  }
  if (!accept_leader(from, m.term)) return;
  held_by_all_ = m.held_by_all;
  if (m.commit > log_.last().index)
    ++counters_.beyond_log;
  else
    commit_to(std::min(m.commit, agrees_up_to()));
  // Needs no fsync: a vote in any newer term needs one, and that is what a read must not miss. Who may have
  // forgotten such a vote cannot say that there is no newer leader.
  send(from, HeartbeatResponse{term_, may_vote_ ? m.read_sequence : 0, declines()});
}

// ---- Answers
// -------------------------------------------------------------------------------------------------------

Progress* RaftCore::answering_member(MemberId from, Term term) {
  if (!config_.is_member(from)) {
    ++counters_.unknown_sender;
    return nullptr;
  }
  if (term > term_) {
    become_follower(term, MemberId(0));
    return nullptr;
  }
  auto* leader = std::get_if<Leader>(&role_);
  if (term < term_ || leader == nullptr) {
    ++(term < term_ ? counters_.stale_term : counters_.wrong_role);
    return nullptr;
  }
  auto at = leader->members.find(from);
  return at == leader->members.end() ? nullptr : &at->second;
}

void RaftCore::receive(MemberId from, AppendResponse& m) {
  Progress* p = answering_member(from, m.term);
  if (p == nullptr) return;
  p->recent_active = true;
  if (m.index > log_.last().index) {
    ++counters_.beyond_log;
    return;
  }
  if (m.rejected)
    on_rejected(*p, m);
  else
    on_accepted(from, *p, m.index);
}

void RaftCore::on_rejected(Progress& p, const AppendResponse& m) {
  if (p.state == ProgressState::kSnapshot || m.index <= p.match) return;  // an old answer
  if (p.state == ProgressState::kReplicate) {
    p.become_probe();
    return;
  }
  if (p.next - 1 != m.index) return;  // an old answer
  Index agree = log_.last_not_above(m.hint_index, m.hint_term).index;
  // Otherwise the search would go back through the retained log one entry at a time.
  if (p.retained_after) agree = std::min(agree, m.hint_index);
  p.next = std::max(p.match + 1, std::min(m.index, agree + 1));
  p.probe_sent = false;
}

void RaftCore::on_accepted(MemberId from, Progress& p, Index index) {
  if (index > p.match) p.match = index;
  p.inflights.free_to(p.match);
  p.next = std::max(p.next, p.match + 1);
  const bool found = p.state == ProgressState::kProbe && index + 1 >= p.next;
  if (found || (p.state == ProgressState::kSnapshot && p.match >= log_.base().index)) p.become_replicate();
  maybe_commit();
  if (auto* leader = std::get_if<Leader>(&role_)) finish_transfer(*leader);
}

void RaftCore::receive(MemberId from, HeartbeatResponse& m) {
  Progress* p = answering_member(from, m.term);
  if (p == nullptr) return;
  auto& leader = std::get<Leader>(role_);
  if (m.read_sequence > leader.read_sequence) {
    ++counters_.beyond_log;
    return;
  }
  p->recent_active = true;
  p->declines = m.declines;
  p->probe_sent = false;
  p->nudge = p->match < log_.last().index;
  if (m.read_sequence > p->acked_read) {
    p->acked_read = m.read_sequence;
    resolve_reads(leader);
  }
}

// ---- Commitment
// ----------------------------------------------------------------------------------------------------

void RaftCore::maybe_commit() {
  while (auto* leader = std::get_if<Leader>(&role_)) {
    auto held_by = [&](MemberId id) -> std::optional<uint64_t> {
      if (id == options_.id) return durable_.value;
      auto at = leader->members.find(id);
      if (at == leader->members.end()) return std::nullopt;
      return at->second.match.value;
    };
    const uint64_t reached = joint_reached(config_.voters, config_.voters_outgoing, held_by);
    Index to = std::min(Index(reached), log_.last().index);
    // Never by counting copies of an earlier term's entries (thesis 3.6.2, figure 3.7).
    if (to <= commit_ || log_.term_at(to) != term_) return;
    // What follows a membership change is decided by the configuration that it makes.
    if (leader->pending_change > commit_)
      for (Index i = commit_ + 1; i < to; ++i)
        if (log_.at(i).type == EntryType::kConfChange) to = i;
    commit_to(to);
  }
}

void RaftCore::commit_to(Index index) {
  while (commit_ < index) {
    ++commit_;
    const Entry& entry = log_.at(commit_);
    if (auto* leader = std::get_if<Leader>(&role_)) leader->uncommitted_bytes -= entry.bytes();
    if (entry.type == EntryType::kConfChange) apply_change_entry(entry);
  }
  maybe_leave_joint();
}

// ---- Leadership transfer
// -------------------------------------------------------------------------------------------

bool RaftCore::transfer_leadership(MemberId target) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr || target == options_.id || !config_.voters.contains(target)) return false;
  dirty_ = true;
  if (leader->transfer_to == target) return true;
  leader->transfer_to = target;
  leader->transfer_ticks = leader->transfer_commit_ticks = 0;
  finish_transfer(*leader);
  return true;
}

// The target is not late while the majority lacks the last entry too.
void RaftCore::tick_transfer(Leader& leader) {
  constexpr uint32_t kMaxTimeouts = 8;
  ++leader.transfer_ticks;
  if (commit_ < log_.last().index) ++leader.transfer_commit_ticks;
  if (leader.transfer_ticks - leader.transfer_commit_ticks >= options_.election_ticks ||
      leader.transfer_ticks >= kMaxTimeouts * options_.election_ticks)
    leader.transfer_to = MemberId(0);
}

void RaftCore::finish_transfer(Leader& leader) {
  if (!leader.transfer_to) return;
  auto at = leader.members.find(leader.transfer_to);
  if (at != leader.members.end() && at->second.match == log_.last().index)
    send(leader.transfer_to, TimeoutNow{term_});
}

}  // namespace quorate::raft
