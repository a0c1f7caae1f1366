// The latest events, kept in memory for watchers that are a little behind.
//
// A previous value that is not in memory is read from the engine once, as soon as its event is published. Its
// watchers wait for that read instead of each reading history (ADR 30).
//
// [loop] Internal to watch.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/store.h"
#include "watch/events.h"

namespace quorate::watch {

class RecentEvents {
 public:
  struct Limits {
    uint64_t bytes = 0;
    uint64_t held_bytes = 0;  // instead, for the events from hold_from() on
    uint64_t age_ns = 0;
  };
  struct Entry {
    EventRef event;
    std::string key;
    uint64_t at_ns = 0;
    uint64_t bytes = 0;  // with the previous value, even while that is being read
  };

  // `on_read` is called whenever events stop waiting for their previous values.
  RecentEvents(Limits limits, int64_t from, Task on_read);

  // Every event from this revision on is here.
  int64_t from() const { return from_; }
  using Iterator = std::deque<Entry>::const_iterator;
  // The first entry of that revision or a later one.
  Iterator find(int64_t revision) const;
  Iterator end() const { return entries_.end(); }

  void add(EventRef event, std::string_view key, uint64_t now_ns);
  // The same for an event whose previous value is to be read, if there is memory for that.
  // REQUIRES: read_previous() follows in this iteration of the loop.
  void add_cold(EventRef event, const mvcc::Event& source, uint64_t now_ns);
  void read_previous(mvcc::Store& store);

  // The oldest revision that a watcher of previous values still needs.
  int64_t held_from() const { return held_from_; }
  void hold_from(int64_t revision) { held_from_ = revision; }
  uint64_t bytes() const { return bytes_; }
  bool exceeds_limit() const { return bytes_ > limits_.bytes; }

  void forget_old(uint64_t now_ns);
  // Starts anew at that revision, and abandons the reads under way without calling `on_read`.
  void reset(int64_t from);

 private:
  struct Cold {
    EventRef event;
    plugin::Buffer record;
    mvcc::KeyVersion previous;
  };

  const Limits limits_;
  Task on_read_;
  std::deque<Entry> entries_;
  uint64_t bytes_ = 0;
  int64_t from_;
  int64_t held_from_ = INT64_MAX;
  std::vector<Cold> cold_;
  // Of the previous values that are being read. A read that outlives it is abandoned.
  std::shared_ptr<uint64_t> reading_bytes_ = std::make_shared<uint64_t>();
};

}  // namespace quorate::watch
