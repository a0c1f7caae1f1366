// What the host has seen of how a client reads. It decides who may use the budgets that all connections
// share, and who loses its connection when they are used up (shared_budgets.cc).
//
// [loop] Internal to net.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::host {

struct ReaderState {
  // The client has `unread` bytes to read now. Small responses that pass a stalled stream are no progress.
  void observe(uint64_t unread) {
    constexpr uint64_t kProgressBytes = 64u << 10;
    const bool has_fallen = unread + std::min(peak_unread / 8, kProgressBytes) <= peak_unread;
    peak_unread = has_fallen ? unread : std::max(peak_unread, unread);
    has_progressed = has_progressed || has_fallen;
  }
  // It was sent more than socket buffers hold, so it does read.
  bool is_proven() const { return sent > 8u << 20; }

  uint64_t sent = 0;         // to its socket, ever
  uint64_t peak_unread = 0;  // since its last progress
  uint64_t allowance = 0;    // may be unread beyond NetOptions::unread_budget
  // Since the last review.
  bool has_progressed = false;
  bool was_throttled = false;  // by NetOptions::unread_budget
  bool was_starved = false;    // refused even a small response, by NetOptions::total_budget
  // In a row. Time in which the loop itself stands still does not count.
  uint32_t stalled_reviews = 0, throttled_reviews = 0;
};

}  // namespace quorate::host
