// The seeds of a test: QUORATE_SIM_SEEDS of them, from QUORATE_SEED on.
#pragma once

#include <numeric>
#include <vector>

#include "support/process.h"
#include "support/sanitizer.h"

namespace quorate::sim {

inline std::vector<uint64_t> seeds(uint64_t usual, uint64_t sanitized, uint64_t soak = 2000) {
  const uint64_t count = !test::env_or("QUORATE_SOAK", "").empty() ? soak
                         : test::kSanitized                        ? sanitized
                                                                   : usual;
  std::vector<uint64_t> all(std::stoull(test::env_or("QUORATE_SIM_SEEDS", std::to_string(count))));
  std::iota(all.begin(), all.end(), std::stoull(test::env_or("QUORATE_SEED", "1")));
  return all;
}

}  // namespace quorate::sim
