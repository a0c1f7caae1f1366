// The log's unapplied entries that can change the outcome of a lease renewal. [loop]
#pragma once

#include <algorithm>
#include <deque>

#include "base/types.h"
#include "lease/checkpoint.h"

namespace quorate::server {

class LeaseChanges {
 public:
  static constexpr lease::LeaseId kAllLeases = 0;

  // In the order of the log.
  void add(Index index, lease::LeaseId lease) { changes_.push_back({index, lease}); }
  // The entries from `index` on were replaced.
  void truncate(Index index) {
    while (!changes_.empty() && changes_.back().index >= index) changes_.pop_back();
  }
  void on_applied(Index index) {
    while (!changes_.empty() && changes_.front().index <= index) changes_.pop_front();
  }
  bool affect(lease::LeaseId lease, Index up_to) const {
    return std::any_of(changes_.begin(), changes_.end(), [&](const Change& change) {
      return change.index <= up_to && (change.lease == lease || change.lease == kAllLeases);
    });
  }

 private:
  struct Change {
    Index index;
    lease::LeaseId lease;
  };
  std::deque<Change> changes_;
};

}  // namespace quorate::server
