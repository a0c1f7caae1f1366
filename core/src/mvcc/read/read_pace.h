// Learns from the latest look-ups whether reads wait for a device. Only then do more threads help: reads from
// the page cache would just take CPU time from the loop. [loop]
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::mvcc {

class ReadPace {
 public:
  // REQUIRES: keys != 0.
  void observe(uint64_t keys, uint64_t bytes, uint64_t took_ns) {
    // A few times the cost from the page cache, because a busy machine's threads also wait for a CPU.
    constexpr uint64_t kNsPerKey = 100'000, kNsPerByte = 4;
    // Votes, because one preempted thread would dominate an average.
    constexpr int64_t kMaxVotes = 64;
    const int64_t votes = std::min(static_cast<int64_t>(keys), kMaxVotes / 2);
    const bool has_waited = took_ns > keys * kNsPerKey + bytes * kNsPerByte;
    votes_ = std::clamp(votes_ + (has_waited ? votes : -votes), -kMaxVotes / 2, kMaxVotes);
    ns_per_key_ = std::max<uint64_t>(took_ns / keys, 1);
  }
  bool reads_wait() const { return votes_ > 0; }
  // At least one.
  uint64_t keys_within(uint64_t ns) const { return std::max<uint64_t>(ns / ns_per_key_, 1); }

 private:
  int64_t votes_ = 0;
  uint64_t ns_per_key_ = 1;
};

}  // namespace quorate::mvcc
