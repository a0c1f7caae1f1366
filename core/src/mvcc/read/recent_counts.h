// Remembers how many keys the last pages of lists had left. A count at an old revision walks every part of
// the index that has changed since. The next page's count is this one's, less the keys in between. [loop]
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "api/ranges.h"

namespace quorate::mvcc {

class RecentCounts {
 public:
  struct Count {
    int64_t revision = 0;
    std::string begin, end;  // an empty end: none
    int64_t keys = 0;
  };

  // The count at that revision and with the same end that begins closest before `interval`, or with it. Null:
  // none. Valid until remember(). REQUIRES: `interval` is not empty.
  const Count* find(int64_t revision, const api::Interval& interval) const {
    const Count* closest = nullptr;
    for (const Count& count : counts_) {
      if (count.revision != revision || interval.is_point() || count.end != end_of(interval)) continue;
      if (count.begin <= interval.begin() && (closest == nullptr || closest->begin < count.begin))
        closest = &count;
    }
    return closest;
  }

  // Replaces the count of the same list's last page, or else the one that was used longest ago.
  void remember(int64_t revision, const api::Interval& interval, int64_t keys) {
    if (interval.is_point() || interval.empty() || interval.begin().empty() ||
        interval.begin().size() + end_of(interval).size() > kMaxKeyBytes)
      return;
    if (const Count* last = find(revision, interval))
      counts_.erase(counts_.begin() + (last - counts_.data()));
    else if (counts_.size() == kMaxCounts)
      counts_.erase(counts_.begin());
    counts_.push_back({revision, std::string(interval.begin()), std::string(end_of(interval)), keys});
  }

 private:
  static constexpr size_t kMaxCounts = 64, kMaxKeyBytes = 4096;
  static std::string_view end_of(const api::Interval& interval) {
    return interval.has_end() ? interval.end() : std::string_view();
  }

  std::vector<Count> counts_;
};

}  // namespace quorate::mvcc
