// Takes a store through its whole life, under light writes, and measures each step.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "compare/cluster.h"

namespace quorate::bench {

struct StoreShape {
  uint64_t keys = 0, value_bytes = 0;
  uint64_t versions = 1;     // of each key
  bool has_leases = false;   // one for each key
  bool has_watches = false;  // a prefix watch for each key, all of one client
};

struct StepCost {
  std::string step;
  uint64_t items = 0;
  uint64_t cpu_ns = 0;      // of all members
  uint64_t peak_bytes = 0;  // resident, of the largest member
  uint64_t disk_bytes = 0;  // for each member, after the step
  uint64_t stall_ns = 0;    // the longest serializable read meanwhile

  double cpu_us_per_item() const { return static_cast<double>(cpu_ns) / 1e3 / static_cast<double>(items); }
};

// Starts the cluster, which must have one member, and leaves it with two. `settle_ns` is the longest wait for
// the background work of a step. Throws Failure.
std::vector<StepCost> measure_life(Cluster& cluster, const StoreShape& shape, uint64_t settle_ns);

}  // namespace quorate::bench
