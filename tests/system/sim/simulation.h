// One run: a cluster, its clients and what goes wrong, all from one plan; then everything is healed, the
// cluster must come to rest, and the history is checked.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "plan.h"
#include "support/sim/sites.h"

namespace quorate::sim {

// Plain numbers, which may cross from process to process.
struct Counts {
  uint64_t trace = 0;  // of every event: the same plan gives the same
  uint64_t virtual_ns = 0;
  uint64_t events = 0;
  uint64_t operations = 0;
  uint64_t acknowledged = 0;  // of the requests
  uint64_t unknown = 0;
  uint64_t revisions = 0;
  uint64_t restarts = 0;
  std::array<uint64_t, kActs> acts{};
  std::array<uint64_t, kFaults> faults{};
};

struct Result : Counts {
  std::string violation;  // empty: everything held
  std::string log;        // of all members, where there is a violation
  Happened sites;
};

// `history`, if given, is what clients saw.
Result run(const Plan& plan, History* history = nullptr);

}  // namespace quorate::sim
