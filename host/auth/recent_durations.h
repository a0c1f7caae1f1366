// How long the latest calls to an auth plugin have taken.
//
// [serial]
#pragma once

#include <algorithm>
#include <chrono>
#include <deque>
#include <vector>

namespace quorate::host {

class RecentDurations {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kCalls = 5;
  // A plugin that nobody calls any more cannot show that it has recovered.
  static constexpr std::chrono::minutes kMemory{2};

  void add(Clock::time_point start, Clock::time_point end) {
    calls_.push_back({end, std::chrono::duration<double>(end - start).count()});
    if (calls_.size() > kCalls) calls_.pop_front();
  }

  // The lower median of the latest kCalls that have ended within kMemory, or 0 if there is none.
  double median_seconds(Clock::time_point now) const {
    std::vector<double> seconds;
    for (const Call& call : calls_)
      if (now - call.end <= kMemory) seconds.push_back(call.seconds);
    std::sort(seconds.begin(), seconds.end());
    return seconds.empty() ? 0 : seconds[(seconds.size() - 1) / 2];
  }

 private:
  struct Call {
    Clock::time_point end;
    double seconds;
  };
  std::deque<Call> calls_;
};

}  // namespace quorate::host
