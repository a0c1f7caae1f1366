// Decides when a leader proposes lease checkpoints, and for which leases. It works in rounds, with one entry
// in flight at a time. docs/adr/0019-lease-checkpoints.md has the reasons for the schedule.
//
// [loop] Does nothing unless NodeOptions::lease_checkpoint_interval_ns is set.
#pragma once

#include <cstdint>
#include <queue>
#include <vector>

#include "lease/checkpoint.h"

namespace quorate::server {

class Admin;
struct Replica;

class LeaseCheckpointer {
 public:
  // Both outlive it.
  LeaseCheckpointer(Replica& replica, const Admin& admin);

  // Begins a round of all leases. To be called after Lessor::lead().
  void on_leading();
  // Begins a round if one is due, and retries what has failed. To be called periodically.
  void tick();

 private:
  bool may_propose();
  void begin_round();
  void propose_next();

  Replica& replica_;
  const Admin& admin_;
  const uint64_t started_ns_;
  uint64_t next_round_ns_ = 0;
  bool is_first_round_ = false;  // the next one is the first of this leadership
  bool in_flight_ = false;
  bool warned_ = false;  // in this leadership, about a member of an older release
  // What the round has left. A heap, so that entries do not follow the order of a hash table.
  std::priority_queue<lease::LeaseId> pending_;
};

}  // namespace quorate::server
