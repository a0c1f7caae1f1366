// How often a test repeats itself, and what it says of the times that it took.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "support/process.h"

namespace quorate::test {

// QUORATE_ROUNDS, or as many as the run is long.
inline int rounds(int ordinary, int soak) {
  const int usual = env_or("QUORATE_SOAK", "").empty() ? ordinary : soak;
  return std::stoi(env_or("QUORATE_ROUNDS", std::to_string(usual)));
}

inline uint64_t seed() { return std::stoull(env_or("QUORATE_SEED", "1")); }

// Of sorted ones, by nearest rank.
inline Millis percentile(const std::vector<Millis>& sorted, size_t percent) {
  return sorted[(sorted.size() * percent + 99) / 100 - 1];
}

inline std::string percentiles(const std::vector<Millis>& sorted) {
  std::string text;
  for (size_t percent : {50, 90, 99, 100})
    text += (text.empty() ? "p" : ", p") + std::to_string(percent) + " " +
            std::to_string(percentile(sorted, percent).count());
  return text + " ms";
}

}  // namespace quorate::test
