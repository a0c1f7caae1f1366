// Each new leader restarts the time of all leases. So transfers that Quorate starts by itself must become
// rarer when they repeat, or a lease that nobody renews would never end.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::server {

class TransferBackoff {
 public:
  static constexpr uint64_t kMinPauseNs = 30'000'000'000, kMaxPauseNs = 3600'000'000'000;

  void add() { count_ = std::min(count_ + 1, 8u); }
  uint32_t count() const { return count_; }
  // Doubles from the second transfer on.
  uint64_t pause_ns() const { return std::clamp((kMinPauseNs << count_) / 2, kMinPauseNs, kMaxPauseNs); }

 private:
  uint32_t count_ = 0;
};

}  // namespace quorate::server
