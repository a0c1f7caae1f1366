// The pauses between a standby's attempts.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::server::standby {

inline constexpr uint64_t kMillisecond = 1'000'000, kSecond = 1'000'000'000;

// `first_ns` after one failure, and twice as much after each further one.
inline uint64_t backoff_ns(uint64_t first_ns, int failures, uint64_t max_ns) {
  return std::min(first_ns << std::clamp(failures - 1, 0, 16), max_ns);
}

}  // namespace quorate::server::standby
