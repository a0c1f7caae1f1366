// The time that the agent gives to changes. It follows the wall clock, but not across a step.
#pragma once

#include <functional>
#include <mutex>

#include "tools/ctl/archive/times.h"

namespace quorate::ctl::archive {

// [thread-safe]
class AgentClock {
 public:
  static constexpr int64_t kMaxDrift = 2 * kSecond;     // a larger difference is a step
  static constexpr int64_t kSettleTime = 60 * kSecond;  // a shorter step is ignored

  using Reader = std::function<int64_t()>;
  // The machine's clocks.
  AgentClock();
  AgentClock(Reader wall, Reader steady);

  int64_t steady_ns() const { return steady_(); }
  // Since the Unix epoch.
  int64_t now_ns() const;
  // Compares the clocks; call it often. True if the wall clock has stepped and stayed there.
  bool has_stepped();
  // Takes the wall clock's time. Times before and after do not belong in one timeline.
  void accept_step();

 private:
  const Reader wall_, steady_;
  mutable std::mutex mutex_;
  int64_t offset_ = wall_() - steady_();
  std::optional<int64_t> differs_since_;
};

}  // namespace quorate::ctl::archive
