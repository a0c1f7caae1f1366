// What a member owes to promises that others remember and its own disk does not.
//
// A disk that was set back (an old copy of a machine, a restored backup, syncs that lied) makes a member
// forget entries that it has acknowledged and votes that it has cast; voting on, it could elect a leader that
// lacks committed entries. So members remember what others acknowledged to them, or to their leader,
// and say it when they meet (peer/hello.h). Who finds that it has forgotten votes for nobody until it holds
// again what it promised, and a leader of a term in which it cannot have voted otherwise is there.
//
// A vote is a promise to the leaders before, too: to take nothing from them any more. Only the candidate
// knows of it. So everybody says its term, and who has forgotten follows no leader of an earlier one.
//
// A leader acknowledges to nobody, and yet counts its own disk. Its followers say what they have of it; but
// it sends before it syncs, so an honest disk may lack that, too, and its vote may be needed. So it votes,
// but only as if it had those entries: for somebody who has them. That ends after a few elections, should all
// who have them be gone.
//
// Of two voters the other one has everything, and nobody leads without both: it gets a vote at any time.
//
// Where every voter has said how far its log goes, nothing is gained by waiting: the longest of them has
// whatever is left of what was committed (thesis 3.6.1), and who has as much gets a vote. So a cluster starts
// of which all members are restored from copies of different times.
//
// A member that finds its files to be copies (stamp.h) needs nobody's memory: it takes for granted that it
// has forgotten. It casts no vote and takes no entry until it knows how much that can be: what a leader holds
// whom a majority has confirmed without it, or the longest log of all voters. From there on it owes that.
// (Liskov and Cowling, Viewstamped Replication Revisited, 4.3.)
//
// Founders that have lost their disks look like those of a new cluster, and only the others can tell. So an
// empty log is elected only when every other member has reported an empty log to this process.
//
// What is owed stands in the log's metadata until it is there again: a crash must not make a member forget
// that it has forgotten.
//
// A start also gives the others a moment to say what they know, before the first vote; and before the first
// entry of who has forgotten. It goes on without those that do not answer: where one is dead, the leader
// needs it.
//
// [loop]
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "peer/peers.h"
#include "raft/raft.h"
#include "server/disk/log_repair.h"

namespace quorate::server {

class Promises {
 public:
  using Position = raft::RaftLog::Position;
  static constexpr uint64_t kPatience = 1'000'000'000;  // ns, for the first answers

  // At the start: who could remember something.
  void expect(const std::set<MemberId>& others, uint64_t now_ns) {
    unheard_ = others;
    heard_by_ns_ = now_ns + kPatience;
  }
  // At the start, unless a majority may found the cluster.
  void require_empty_logs_of(const std::set<MemberId>& others) { founders_ = others; }
  // The founders that have not reported their logs.
  std::set<MemberId> missing_founders() const {
    std::set<MemberId> missing = founders_;
    std::erase_if(missing, [this](MemberId id) { return logs_.contains(id); });
    return missing;
  }
  // wal::Metadata::config: nothing, kRelearns, or "owes", a term and an index.
  std::string note() const {
    if (all_forgotten_) return std::string(kRelearns);
    if (!owed_.last_index) return {};
    return std::string(kOwes) + std::to_string(owed_.term.value) + " " +
           std::to_string(owed_.last_index.value);
  }
  // What an earlier life has noted. REQUIRES: expect() was called.
  void recall(std::string_view note) {
    all_forgotten_ = note == kRelearns;
    if (!note.starts_with(kOwes)) return;
    const char* end = note.data() + note.size();
    const auto term = std::from_chars(note.data() + kOwes.size(), end, owed_.term.value);
    if (term.ptr != end) std::from_chars(term.ptr + 1, end, owed_.last_index.value);
  }
  // The member has answered, and is in that term; or it cannot be reached.
  void heard(MemberId member, Term term = Term()) {
    unheard_.erase(member);
    told_ = std::max(told_, term);
  }
  void heard_of_log(MemberId member, const peer::Welcome& welcome) {
    logs_[member] = {{welcome.last_index, welcome.last_term}, welcome.voters};
  }
  // For a rollback that `member` reveals. If it has answered before, another process has run as this member
  // since, and the logs have grown beyond what the others said then.
  void forget_logs_if_heard(MemberId member) {
    if (logs_.contains(member)) logs_.clear();
  }
  // At the start: its files are copies, of any age.
  void doubt() { in_doubt_ = true; }
  bool in_doubt() const { return in_doubt_; }
  // Whatever it has promised before this start, no more than `most` of it counts.
  void settle(const peer::Promised& most) {
    if (std::exchange(in_doubt_, false)) owe_at_least(most);
  }
  // Where the longest log of all voters ends, once each has said. All must know the same voters: else there
  // may be others, who have more.
  std::optional<Position> longest(const raft::RaftCore& core) const {
    const uint64_t voters = core.settled_voters();
    if (voters == 0 || all_forgotten_) return std::nullopt;
    Position most = core.log().last();
    for (MemberId id : core.config().voters) {
      if (id == core.id()) continue;
      const auto at = logs_.find(id);
      if (at == logs_.end() || at->second.voters != voters) return std::nullopt;
      if (before(most, at->second.last)) most = at->second.last;
    }
    return most;
  }
  // The member is there, and has still to answer: it will be asked again within a second and a bit.
  void will_say(MemberId member, uint64_t now_ns) {
    if (unheard_.contains(member)) heard_by_ns_ = std::max(heard_by_ns_, now_ns + 2 * kPatience);
  }
  // What leaders say has to wait for what the others do.
  bool listens() const { return in_doubt_ || (owes() && !unheard_.empty()); }
  // Leaders of earlier terms may be over: the latest that was heard of.
  Term told() const { return told_; }

  // It remembers `known`. True: this member has forgotten that.
  bool compare(const peer::Promised& known, const raft::RaftCore& core) {
    const Position last = core.log().last();
    const bool forgotten = known.last_index && (core.term() < known.term ||
                                                (last.term <= known.term && last.index < known.last_index));
    if (forgotten) owe_at_least(known);
    return forgotten;
  }
  // A voter has entries up to there of the time when this member led.
  void has_led(Position last, uint64_t now_ns, uint64_t election_ns) {
    if (!may_elect(last, now_ns)) return;
    led_ = last;
    led_until_ns_ = now_ns + kElections * election_ns;
  }
  // A candidate whose log ends there; it may be this member. As of the last may_vote().
  bool may_elect(Position last, uint64_t now_ns) const {
    if (is_empty(last) && !are_founders_empty()) return false;
    if (longest_ && before(last, *longest_)) return false;
    return now_ns >= led_until_ns_ || !before(last, led_);
  }
  // Everything is forgotten where the log was lost; until this says how much that was, nothing helps. What a
  // leader of now holds covers whatever was acknowledged before.
  void owe(const peer::Promised& everything) {
    if (std::exchange(all_forgotten_, false)) owe_at_least(everything);
  }
  bool forgot_all() const { return all_forgotten_; }
  bool owes() const { return all_forgotten_ || in_doubt_ || owed_.last_index != Index(0); }

  bool may_vote(const raft::RaftCore& core, uint64_t now_ns) {
    if (now_ns >= heard_by_ns_) unheard_.clear();
    if (!all_forgotten_ && !in_doubt_ && core.leader() && covers(core)) owed_ = {};
    longest_ = owes() && !in_doubt_ ? longest(core) : std::nullopt;
    return unheard_.empty() && (!owes() || longest_);
  }

 private:
  // The founders' own entries are of term 1, and the first election is for term 2.
  static bool is_empty(Position last) { return last.term <= Term(1); }
  bool are_founders_empty() const {
    return std::ranges::all_of(founders_, [this](MemberId id) {
      const auto at = logs_.find(id);
      return at != logs_.end() && is_empty(at->second.last);
    });
  }
  static bool before(Position a, Position b) {
    return std::pair(a.term, a.index) < std::pair(b.term, b.index);
  }
  void owe_at_least(const peer::Promised& promised) {
    owed_.term = std::max(owed_.term, promised.term);
    owed_.last_index = std::max(owed_.last_index, promised.last_index);
  }
  // What it holds as committed reaches as far as what was promised; or it is of a later term, whose leader
  // had everything that was committed before (thesis 3.6.3): the rest was never.
  bool covers(const raft::RaftCore& core) const {
    const Index committed = core.commit_index();
    const auto term = core.log().term_at(committed);
    return (committed >= owed_.last_index && core.term() >= owed_.term) || (term && *term > owed_.term);
  }

  static constexpr std::string_view kOwes = "owes ";
  static constexpr uint64_t kElections = 5;

  struct Log {
    Position last;
    uint64_t voters = 0;
  };
  std::map<MemberId, Log> logs_;
  std::set<MemberId> founders_;  // the other members at the start
  std::set<MemberId> unheard_;
  uint64_t heard_by_ns_ = 0;
  Term told_;
  peer::Promised owed_;
  Position led_;
  uint64_t led_until_ns_ = 0;
  std::optional<Position> longest_;  // while it votes although it owes
  bool all_forgotten_ = false;
  bool in_doubt_ = false;
};

}  // namespace quorate::server
