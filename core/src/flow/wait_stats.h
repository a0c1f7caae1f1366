// How many calls wait, and for how long, by reason. [loop]
#pragma once

#include <array>
#include <string_view>

#include "flow/wait_queue.h"

namespace quorate::flow {

enum class WaitReason : uint8_t { kConnection, kTotal, kUnread, kLargeRequests, kEngine, kQuota };
// The values of the metrics' label, in that order.
inline constexpr std::array<std::string_view, 6> kWaitReasons = {
    "connection_buffers", "all_buffers", "unread_responses", "large_requests", "engine", "quota"};

class WaitStats {
 public:
  struct Figures {
    uint64_t waiting = 0;
    uint64_t longest_ns = 0;   // of those that wait now
    double total_seconds = 0;  // of all waits, including those
  };

  // Counts one wait for as long as it lives. The statistics and the clock must outlive it.
  class Entry : public AutoUnlinkHook {
   public:
    Entry(WaitStats& stats, WaitReason reason, Clock& clock)
        : stats_(stats), clock_(clock), began_ns_(clock.monotonic_ns()), reason_(reason) {
      stats_.add(reason_, *this);
    }
    ~Entry() { stats_.remove(reason_, clock_.monotonic_ns()); }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;
    uint64_t began_ns() const { return began_ns_; }

   private:
    WaitStats& stats_;
    Clock& clock_;
    const uint64_t began_ns_;
    const WaitReason reason_;
  };

  Figures of(WaitReason reason, uint64_t now_ns) const {
    const Row& row = rows_[static_cast<size_t>(reason)];
    const uint64_t longest_ns = row.entries.empty() ? 0 : now_ns - row.entries.front().began_ns();
    return {row.waiting, longest_ns, row.seconds_until(now_ns)};
  }

 private:
  struct Row {
    boost::intrusive::list<Entry, boost::intrusive::constant_time_size<false>> entries;  // the oldest first
    uint64_t waiting = 0, changed_ns = 0;
    double seconds = 0;
    double seconds_until(uint64_t now_ns) const {
      return seconds + static_cast<double>(waiting) * static_cast<double>(now_ns - changed_ns) / 1e9;
    }
  };
  Row& advance(WaitReason reason, uint64_t now_ns) {
    Row& row = rows_[static_cast<size_t>(reason)];
    row.seconds = row.seconds_until(now_ns);
    row.changed_ns = now_ns;
    return row;
  }
  void add(WaitReason reason, Entry& entry) {
    Row& row = advance(reason, entry.began_ns());
    ++row.waiting;
    row.entries.push_back(entry);
  }
  void remove(WaitReason reason, uint64_t now_ns) { --advance(reason, now_ns).waiting; }

  std::array<Row, kWaitReasons.size()> rows_;
};

}  // namespace quorate::flow
