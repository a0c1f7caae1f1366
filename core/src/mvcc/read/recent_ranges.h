// Recognizes a long range at its second reading, so that a full cache admits it. [loop]
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/crc32c.h"

namespace quorate::mvcc {

class RecentRanges {
 public:
  // Notes a reading of `bytes`. True: the range was read before, and less than `window_bytes` of new ranges
  // since. The pages of a list that exceeds the cache thus never count.
  bool repeats(std::string_view begin, std::string_view end, uint64_t bytes, uint64_t window_bytes) {
    const uint32_t hash = crc32c(end.data(), end.size(), crc32c(begin.data(), begin.size()));
    Reading& last = readings_[hash % readings_.size()];
    const bool is_repeated =
        last.position != 0 && last.hash == hash && new_bytes_ - last.position < window_bytes;
    if (!is_repeated) new_bytes_ += bytes;
    last = {hash, new_bytes_};
    return is_repeated;
  }

 private:
  struct Reading {
    uint32_t hash = 0;
    uint64_t position = 0;  // new_bytes_ at that time
  };
  std::array<Reading, 509> readings_{};
  uint64_t new_bytes_ = 0;
};

}  // namespace quorate::mvcc
