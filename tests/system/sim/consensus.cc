#include "consensus.h"

#include <algorithm>
#include <utility>

#include "raft/quorum.h"

namespace quorate::sim {

namespace {

// One could pass unseen: answers and the end of the timeout may fall into one event.
constexpr uint32_t kMostSilent = 3;

std::string same_members(const raft::Config& config, const server::Membership& membership) {
  for (const auto& [id, info] : membership.members()) {
    const MemberId member(id);
    if (info.is_learner ? !config.learners.contains(member) : !config.voters.contains(member))
      return "member " + std::to_string(id) + " is a " + (info.is_learner ? "learner" : "voter") +
             " to the server, and not in consensus";
  }
  return membership.members().size() == config.members().size()
             ? ""
             : "somebody counts in consensus who is no member";
}

// What a majority is known to have on its disks.
Index held_by_majority(const raft::RaftCore& core, const raft::Leader& leader) {
  auto held = [&](MemberId id) -> std::optional<uint64_t> {
    if (id == core.id()) return core.durable_index().value;
    auto at = leader.members.find(id);
    return at == leader.members.end() ? std::nullopt : std::optional(at->second.match.value);
  };
  return Index(raft::joint_reached(core.config().voters, core.config().voters_outgoing, held));
}

}  // namespace

std::string Consensus::observe(size_t member, const Life& life, const raft::RaftCore& core,
                               const server::Membership& membership) {
  Seen& seen = seen_[member];
  std::string found;
  if (seen.life != life.number) found = restarted(seen, life, core);
  seen.id = core.id();
  seen.now = core.hard_state();
  seen.last = core.log().last().index;
  if (found.empty() && seen.last < seen.acknowledged && seen.now.term == seen.acknowledged_in)
    found = "has lost what it had acknowledged, up to index " + std::to_string(seen.acknowledged.value);
  seen.acknowledged = std::min(seen.acknowledged, seen.last);  // a newer leader took it back
  if (found.empty()) found = keeps_committed(seen, core);
  const raft::Config& config = core.config();
  const bool changed = seen.voters != config.voters.size() || seen.learners != config.learners.size();
  if (found.empty() && changed && !core.rebuilding() && core.applied_index() == core.commit_index()) {
    seen.voters = config.voters.size();
    seen.learners = config.learners.size();
    found = same_members(config, membership);
  }
  const raft::Leader* leader = core.as_leader();
  if (!found.empty()) return found;
  if (leader != nullptr) return led(seen, core, *leader);
  seen.leads = Term();
  return "";
}

// A log that was begun anew, because the old one was damaged, is empty; the member knows what it owes then.
std::string Consensus::restarted(Seen& seen, const Life& life, const raft::RaftCore& core) {
  const bool first = seen.life == 0;
  const bool same = seen.disk.get() == life.disk && !life.damaged && core.log().last().index != Index(0);
  const Seen before =
      std::exchange(seen, {.life = life.number, .disk = plugin::Ref<test::FaultFiles>::share(life.disk)});
  if (first) return "";
  if (!same) {
    all_remember_ = false;
    return "";
  }
  seen.promised = before.promised;
  seen.acknowledged = before.acknowledged;
  seen.committed = before.committed;
  const raft::HardState now = core.hard_state();
  if (now.term < before.promised.term ||
      (now.term == before.promised.term && now.vote != before.promised.vote))
    return "has forgotten in a restart whom it voted for in term " +
           std::to_string(before.promised.term.value);
  if (core.log().last().index < before.acknowledged)
    return "has lost in a restart what it had acknowledged, up to index " +
           std::to_string(before.acknowledged.value);
  return "";
}

std::string Consensus::keeps_committed(Seen& seen, const raft::RaftCore& core) {
  const raft::RaftLog& log = core.log();
  if (log.last().index < seen.committed)
    return "has lost a committed entry, index " + std::to_string(seen.committed.value);
  while (committed_.size() <= core.commit_index().value)
    committed_.push_back(log.term_at(Index(committed_.size())).value_or(Term()));
  const Index both = std::min(core.durable_index(), Index(committed_.size() - 1));
  // The same term at an index is the same log up to there. A base may be that of a snapshot, and not durable
  // yet.
  if (both > log.base().index && log.term_at(both) == committed_[both.value])
    seen.committed = std::max(seen.committed, both);
  return "";
}

std::string Consensus::led(Seen& seen, const raft::RaftCore& core, const raft::Leader& leader) {
  const raft::Config& config = core.config();
  const Index commit_before = std::exchange(seen.commit, core.commit_index());
  if (std::exchange(seen.leads, core.term()) != core.term()) {
    seen.silent = 0;
    seen.answered = true;
    if (std::string found = elected(core); !found.empty()) return found;
  } else {
    if (leader.quorum_elapsed < seen.elapsed)
      seen.silent = std::exchange(seen.answered, false) ? 0 : seen.silent + 1;
    // Behind a change of members another majority counts than the one that committed it.
    if (all_remember_ && seen.commit > commit_before && seen.commit > leader.pending_change &&
        held_by_majority(core, leader) < seen.commit)
      return "has committed index " + std::to_string(seen.commit.value) +
             ", which no majority has on its disks";
  }
  seen.elapsed = leader.quorum_elapsed;
  for (Seen& other : seen_) {
    auto at = leader.members.find(other.id);
    // One that was deposed, or has not heard of a loss yet, says nothing about now.
    if (at == leader.members.end() || core.term() < other.now.term || at->second.match > other.last) continue;
    if (at->second.match < other.acknowledged) continue;
    other.acknowledged = at->second.match;
    other.acknowledged_in = core.term();
  }
  auto active = [&](MemberId id) {
    auto at = leader.members.find(id);
    return std::optional<bool>(id == core.id() || (at != leader.members.end() && at->second.recent_active));
  };
  if (joint_vote(config.voters, config.voters_outgoing, active) == raft::VoteResult::kWon)
    seen.answered = true;
  if (seen.silent < kMostSilent) return "";
  return "leads on, though no majority has answered it for " + std::to_string(seen.silent) +
         " election timeouts";
}

std::string Consensus::elected(const raft::RaftCore& core) {
  const raft::MemberSet& voters = core.config().voters;
  if (core.config().joint()) return "";
  std::vector<Seen*> voted;
  for (Seen& seen : seen_) {
    if (!voters.contains(seen.id)) continue;
    if (seen.now.term > core.term()) return "";  // may have voted before
    if (seen.now == core.hard_state()) voted.push_back(&seen);
  }
  const size_t majority = voters.size() / 2 + 1;
  if (all_remember_ && voted.size() < majority)
    return "leads in term " + std::to_string(core.term().value) + " with " + std::to_string(voted.size()) +
           " votes of " + std::to_string(voters.size());
  // No vote to spare: every one was told, and counted.
  if (voted.size() == majority) {
    for (Seen* seen : voted) seen->promised = core.hard_state();
  }
  return "";
}

}  // namespace quorate::sim
