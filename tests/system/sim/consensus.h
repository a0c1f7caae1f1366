// What consensus owes beyond support/raft/invariants.h, which sees one life of a member at a time: over
// restarts, over time, and to the server that it serves.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "raft/raft.h"
#include "server/state/membership.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::sim {

class Consensus {
 public:
  explicit Consensus(size_t members) : seen_(members) {}

  struct Life {
    uint64_t number = 0;  // another after each start
    test::FaultFiles* disk = nullptr;
    bool damaged = false;  // bits of it may be others than were written
  };
  // After each event of a member. A violation comes back as text.
  //   - Who leads has the votes of a majority, commits what a majority has on its disks, and steps down when
  //   no
  //     majority answers.
  //   - No vote that made a leader is forgotten, and no entry that the leader was told of, in a restart
  //   neither.
  //   - What is committed stays wherever it is durable.
  //   - Who votes is who the server says votes.
  std::string observe(size_t member, const Life& life, const raft::RaftCore& core,
                      const server::Membership& membership);

 private:
  struct Seen {
    uint64_t life = 0;
    plugin::Ref<test::FaultFiles> disk;  // kept, so that no later one can be taken for it
    MemberId id;
    raft::HardState now;
    Index last;  // of its log
    size_t voters = 0, learners = 0;
    // What others count on.
    raft::HardState promised;
    Index acknowledged;
    Term acknowledged_in;  // to this term's leader
    Index committed;       // by anybody, and durable here
    // While it leads.
    Term leads;            // 0: does not
    uint32_t elapsed = 0;  // of its election timeout
    uint32_t silent = 0;   // timeouts in a row without a majority's answers
    bool answered = true;  // by a majority, in this one
    Index commit;
  };
  std::string restarted(Seen& seen, const Life& life, const raft::RaftCore& core);
  std::string led(Seen& seen, const raft::RaftCore& core, const raft::Leader& leader);
  std::string elected(const raft::RaftCore& core);
  std::string keeps_committed(Seen& seen, const raft::RaftCore& core);

  std::vector<Seen> seen_;
  std::vector<Term> committed_;  // the term of each index; 0: not known
  bool all_remember_ = true;     // nobody has had another disk, or a damaged one
};

}  // namespace quorate::sim
