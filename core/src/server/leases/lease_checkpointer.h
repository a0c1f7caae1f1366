// Decides when a leader proposes lease checkpoints, and for which leases. It works in rounds, with one entry
// in flight at a time. docs/adr/0019-lease-checkpoints.md has the reasons for the schedule.
//
// [loop] Owned by the LeaseKeeper. Borrows its parts.
#pragma once

#include <cstdint>
#include <queue>
#include <vector>

#include "lease/checkpoint.h"
#include "lease/lessor.h"
#include "server/member/member_status.h"
#include "server/replication/pipeline/proposals.h"

namespace quorate::server {

class LeaseCheckpointer {
 public:
  struct Parts {
    const Scheduler& scheduler;
    const lease::Lessor& lessor;
    Proposals& proposals;
    const MemberStatus& status;
    uint64_t interval_ns;  // 0: no checkpoints
    uint64_t started_ns;   // of this member
  };
  explicit LeaseCheckpointer(const Parts& parts) : parts_(parts) {}

  // Begins a round of all leases. To be called after Lessor::lead().
  void on_leading();
  // Begins a round if one is due, and retries what has failed. To be called periodically.
  void tick();

 private:
  bool may_propose() const;
  void begin_round();
  void propose_next();

  const Parts parts_;
  uint64_t next_round_ns_ = 0;
  bool is_first_round_ = false;  // the next one is the first of this leadership
  bool in_flight_ = false;
  // What the round has left. A heap, so that entries do not follow the order of a hash table.
  std::priority_queue<lease::LeaseId> pending_;
};

}  // namespace quorate::server
