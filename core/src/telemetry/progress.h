// Log lines for work that grows with the data: none while it is quick, then one every ten seconds.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/runtime.h"

namespace quorate::telemetry {

// [serial], any thread; does not block.
class Progress {
 public:
  static constexpr uint64_t kIntervalNs = 10'000'000'000;

  // The work begins now. `runtime`'s parts are borrowed, and its log may be null. `message` and `unit` are
  // literals.
  Progress(const Runtime& runtime, std::string_view message, std::string_view unit);

  // Reads the clock, so call it once per step and not per item. A `total` of 0 is unknown.
  void report(uint64_t done, uint64_t total);

 private:
  Log* log_;
  Clock* clock_;
  void (*on_progress_)();
  std::string_view message_, unit_;
  uint64_t began_ns_, logged_ns_;
};

}  // namespace quorate::telemetry
