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
// whatever is left of what was committed (thesis 3.6.1), and gets a vote. So a cluster starts of which all
// members are restored from copies of different times.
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
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "peer/peers.h"
#include "raft/raft.h"
#include "server/log_repair.h"

namespace quorate::server {

class Promises {
 public:
  static constexpr uint64_t kPatience = 1'000'000'000;  // ns, for the first answers

  // At the start: who could remember something.
  void expect(const std::set<MemberId>& others, uint64_t now_ns) {
    unheard_ = others;
    heard_by_ns_ = now_ns + kPatience;
  }
  // wal::Metadata::config: nothing, kRelearns, or "owes", a term and an index.
  std::string note() const {
    if (all_forgotten_) return std::string(kRelearns);
    if (!owes()) return {};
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
    logs_[member] = {{welcome.last_term, welcome.last_index}, welcome.voters};
  }
  // Who may have this member's vote although it was set back; 0: nobody. All must know the same voters: else
  // there may be others, who have more.
  MemberId has_what_is_left(const raft::RaftCore& core) const {
    if (!owes() || all_forgotten_) return {};
    const uint64_t voters = core.settled_voters();
    MemberId best;
    std::pair<Term, Index> most;
    for (MemberId id : core.config().voters) {
      if (id == core.id()) continue;
      const auto at = logs_.find(id);
      if (at == logs_.end() || voters == 0 || at->second.voters != voters) return {};
      if (at->second.last <= most) continue;
      best = id;
      most = at->second.last;
    }
    return best;
  }
  // The member is there, and has still to answer: it will be asked again within a second and a bit.
  void will_say(MemberId member, uint64_t now_ns) {
    if (unheard_.contains(member)) heard_by_ns_ = std::max(heard_by_ns_, now_ns + 2 * kPatience);
  }
  // What leaders say has to wait for what the others do.
  bool listens() const { return owes() && !unheard_.empty(); }
  // Leaders of earlier terms may be over: the latest that was heard of.
  Term told() const { return told_; }

  // It remembers `known`. True: this member has forgotten that.
  bool compare(const peer::Promised& known, const raft::RaftCore& core) {
    const raft::RaftLog::Position last = core.log().last();
    const bool forgotten = known.last_index && (core.term() < known.term ||
                                                (last.term <= known.term && last.index < known.last_index));
    if (!forgotten) return false;
    owed_.term = std::max(owed_.term, known.term);
    owed_.last_index = std::max(owed_.last_index, known.last_index);
    return true;
  }
  // A voter has entries up to there of the time when this member led.
  void has_led(raft::RaftLog::Position last, uint64_t now_ns, uint64_t election_ns) {
    if (!may_elect(last, now_ns)) return;
    led_ = last;
    led_until_ns_ = now_ns + kElections * election_ns;
  }
  // A candidate whose log ends there; it may be this member.
  bool may_elect(raft::RaftLog::Position last, uint64_t now_ns) const {
    return now_ns >= led_until_ns_ || std::pair(last.term, last.index) >= std::pair(led_.term, led_.index);
  }
  // Everything is forgotten where the log was lost; until this says how much that was, nothing helps. What a
  // leader of now holds covers whatever was acknowledged before.
  void owe(const peer::Promised& everything) {
    if (!std::exchange(all_forgotten_, false)) return;
    owed_.term = std::max(owed_.term, everything.term);
    owed_.last_index = std::max(owed_.last_index, everything.last_index);
  }
  bool forgot_all() const { return all_forgotten_; }
  bool owes() const { return all_forgotten_ || owed_.last_index != Index(0); }

  bool may_vote(const raft::RaftCore& core, uint64_t now_ns) {
    if (now_ns >= heard_by_ns_) unheard_.clear();
    if (!all_forgotten_ && core.leader() && covers(core)) owed_ = {};
    return unheard_.empty() && !owes();
  }

 private:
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
    std::pair<Term, Index> last;
    uint64_t voters = 0;
  };
  std::map<MemberId, Log> logs_;
  std::set<MemberId> unheard_;
  uint64_t heard_by_ns_ = 0;
  Term told_;
  peer::Promised owed_;
  raft::RaftLog::Position led_;
  uint64_t led_until_ns_ = 0;
  bool all_forgotten_ = false;
};

}  // namespace quorate::server
