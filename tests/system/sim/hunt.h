// Looks for the first seed that fails, and cuts it down: how ./dev mutants measures what the simulator finds.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

struct Hunt {
  uint64_t first = 1;  // seed
  uint64_t seeds = 0;  // at most
  double shrink = 0;   // seconds, for cutting down
  unsigned jobs = 0;   // 0: one for each processor
  std::string plan;    // a file for what is left; empty: none
};

// Prints what it found, a fact a line ("seed 17", "operations 3", "violation ..."). 0: a seed fails, and does
// not without the planted bug; 1: none fails; 3: one fails without the bug, too.
int hunt(const Hunt& hunt);

}  // namespace quorate::sim
