// The errors of an auth plugin since its last success.
//
// [loop]
#pragma once

#include <chrono>
#include <optional>

namespace quorate::host {

class FailureStreak {
 public:
  using Clock = std::chrono::steady_clock;
  // A plugin that nobody calls any more cannot show that it has recovered.
  static constexpr std::chrono::minutes kMemory{2};

  void on_success() { first_.reset(); }
  void on_error(Clock::time_point now) {
    if (!lasts(now)) first_ = now;
    last_ = now;
  }
  // From the first error to the latest, so 0 for a single one. 0 once the latest is older than kMemory.
  double seconds(Clock::time_point now) const {
    return lasts(now) ? std::chrono::duration<double>(last_ - *first_).count() : 0;
  }

 private:
  bool lasts(Clock::time_point now) const { return first_ && now - last_ <= kMemory; }

  std::optional<Clock::time_point> first_;
  Clock::time_point last_;
};

}  // namespace quorate::host
