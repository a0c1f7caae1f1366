// Raft's promises as assertions about one core and about a whole cluster. For tests and simulators: call
// check_basic and check_delta after every step, ClusterInvariants::observe after every step of any member.
// A violation comes back as text; empty: none found.
#pragma once

#include <map>
#include <string>
#include <unordered_map>

#include "raft/raft.h"

namespace quorate::raft {

// What check_delta remembers of a core.
struct CoreSnapshot {
  HardState hard_state;
  RoleKind role = RoleKind::kFollower;
  MemberId leader;
  Index commit;
  Index applied;
  Index released;
  RaftLog::Position base;
  RaftLog::Position last;
  bool rebuilding = false;
};
CoreSnapshot snapshot_of(const RaftCore&);

// Cursors in order, log contiguous with terms that never fall, configuration consistent, the leader's view
// sane.
std::string check_basic(const RaftCore&);
// Between two moments of one life: term and commit never fall, nor does applied but for a snapshot that takes
// the place of a state that is lost; one vote per term; a leader only appends.
std::string check_delta(const CoreSnapshot& before, const RaftCore& now);

class ClusterInvariants {
 public:
  // Election safety (one leader per term), leader completeness (a leader's log holds what was committed in
  // earlier terms; not in later ones, since who waited for its disk may win late), state-machine safety (no
  // two members commit different entries at an index), log matching.
  std::string observe(const RaftCore&);
  // The same for entries that `core` hands to its state machine.
  std::string applied(const RaftCore& core, const Entry&);
  Index highest_committed() const { return committed_.empty() ? Index(0) : committed_.rbegin()->first; }

 private:
  struct Committed {
    Term term;  // the entry's
    Term in;    // when it was first seen to be committed
  };
  std::string note_committed(Index index, Term term, Term in);

  std::map<Term, MemberId> leaders_;
  std::map<Index, Committed> committed_;
  struct Seen {
    Index committed;  // entries of the member compared up to here
    RaftLog::Position last;
  };
  std::map<MemberId, Seen> seen_;
  // Log matching by induction: an entry (index, term) has one predecessor term, whoever holds it.
  struct Hash {
    size_t operator()(const RaftLog::Position& p) const {
      return p.index.value * 0x9e3779b97f4a7c15 ^ p.term.value;
    }
  };
  struct Same {
    bool operator()(const RaftLog::Position& a, const RaftLog::Position& b) const {
      return a.index == b.index && a.term == b.term;
    }
  };
  std::unordered_map<RaftLog::Position, Term, Hash, Same> predecessor_;
};

}  // namespace quorate::raft
