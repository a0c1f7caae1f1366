// Deletes old objects.
#pragma once

#include <stop_token>

#include "tools/ctl/archive/archive.h"

namespace quorate::ctl::archive {

struct Expired {
  uint64_t objects = 0;
  std::vector<uint64_t> foreign_timelines{};  // of other clusters; they stay
};

// Deletes what is not needed to restore the last `retain_ns` of recorded time (Header::recorded_ns) before
// the end of `timeline`. So neither an outage nor the wall clock makes anything expire. What it cannot read
// as that cluster's past stays. An interruption leaves no gap. [thread-safe] Throws Failure.
Expired expire(const Archive& archive, uint64_t timeline, int64_t retain_ns, const std::stop_token& stop);

}  // namespace quorate::ctl::archive
