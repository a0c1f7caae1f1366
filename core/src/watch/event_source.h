// Where events come from: the store, and the latest ones in memory.
//
// [loop] Internal to watch.
#pragma once

#include <utility>

#include "mvcc/store.h"
#include "watch/options.h"
#include "watch/recent_events.h"

namespace quorate::watch {

class EventSource {
 public:
  // See RecentEvents for `on_previous_read`.
  EventSource(mvcc::Store& store, const Options& options, Task on_previous_read)
      : store_(&store),
        recent_({options.recent_bytes, options.held_recent_bytes, options.recent_ns}, store.revision() + 1,
                std::move(on_previous_read)) {
    store.collect_events(false);
  }

  // A snapshot replaces it: fetch it on each use.
  mvcc::Store& store() { return *store_; }
  RecentEvents& recent() { return recent_; }
  int64_t revision() const { return store_->revision(); }
  // The first revision of which every event is still to come.
  int64_t next_whole() const { return store_->revision() + (store_->in_parts() ? 2 : 1); }

  // The store makes events only while there are watchers. All three forget the recent events.
  void collect(bool is_watched) {
    is_watched_ = is_watched;
    store_->collect_events(is_watched);
    forget_recent();
  }
  void replace_store(mvcc::Store& store) {
    store_ = &store;
    held_back_ = false;
    collect(is_watched_);
  }
  void forget_recent() { recent_.reset(next_whole()); }

  // True: an entry is being applied in parts, so the caller must not send or catch up. release() then
  // returns true once, after that entry.
  bool hold_back() { return held_back_ = store_->in_parts(); }
  bool release() { return held_back_ && !hold_back(); }

 private:
  mvcc::Store* store_;
  RecentEvents recent_;
  bool is_watched_ = false;
  bool held_back_ = false;
};

}  // namespace quorate::watch
