// The pauses between a standby's attempts.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/durations.h"

namespace quorate::server::standby {

// `first_ns` after one failure, and twice as much after each further one.
inline uint64_t backoff_ns(uint64_t first_ns, int failures, uint64_t max_ns) {
  return std::min(first_ns << std::clamp(failures - 1, 0, 16), max_ns);
}

}  // namespace quorate::server::standby
