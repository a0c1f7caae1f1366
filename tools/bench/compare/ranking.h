// Orders the servers of a comparison, and judges which gaps exceed the noise between the rounds.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

struct Ranking {
  // Below its heads, it has a row for each workload's throughput, and one for its CPU time, with the servers
  // from the best to the worst. It is empty if no two servers have finished the same round.
  Table table;
  std::string legend;
};

Ranking ranking_of(const Comparison& comparison);

}  // namespace quorate::bench
