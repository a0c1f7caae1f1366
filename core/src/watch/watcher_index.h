// Owns the memory of all watchers, and finds them by key: a hash table has those of single keys, and an
// interval tree those of ranges. It never yields a watcher that has ended.
//
// [loop] Internal to watch. Borrows its parts.
#pragma once

#include <list>
#include <string_view>
#include <unordered_set>

#include "base/block_pool.h"
#include "runtime/scope.h"
#include "watch/catch_up.h"
#include "watch/interval_tree.h"
#include "watch/stream_sink.h"

namespace quorate::watch {

class WatcherIndex {
 public:
  // Removing a watcher of a range takes microseconds, so those of a large stream go in slices.
  static constexpr uint32_t kRemovalsPerIteration = 256;

  WatcherIndex(Executor& executor, const Options& options, EventSource& source, CatchUp& catch_up)
      : executor_(executor), options_(options), source_(source), catch_up_(catch_up) {}
  // REQUIRES: no stream is left.
  ~WatcherIndex();

  bool can_add(const api::Interval& interval) const;
  Watcher& add(Stream& stream, const api::Interval& interval, int64_t first_revision);
  // Destroys it. REQUIRES: its stream no longer has it.
  void remove(Watcher& watcher);
  // Ends them now, and removes them in later tasks. REQUIRES: there are some.
  void remove_later(WatchersById watchers, StreamSink::OnClosed on_closed);
  // With those that are still to be removed.
  uint64_t size() const { return watcher_count_; }

  // `visit` must neither add nor remove watchers.
  template <typename Visit>
  void match(std::string_view key, Visit visit) {
    if (!points_.empty()) {
      if (auto at = points_.find(key); at != points_.end()) visit_group(*at, visit);
    }
    ranges_.find(key, [&](const Group& group) { visit_group(group, visit); });
  }
  template <typename Visit>
  void for_each(Visit visit) {
    for (const Group& group : points_) visit_group(group, visit);
    ranges_.for_each([&](const Group& group) { visit_group(group, visit); });
  }
  // Whether the count equals the lists, and no group is empty.
  bool is_consistent();

 private:
  template <typename Visit>
  static void visit_group(const Group& group, Visit& visit) {
    for (Watcher& watcher : group.watchers) {
      if (watcher.stream != nullptr) visit(watcher);
    }
  }
  const Group& group_of(const api::Interval& interval);
  void free(Watcher* watcher);
  void remove_ended(uint32_t most);
  void schedule_removals();

  Executor& executor_;
  const Options& options_;
  EventSource& source_;
  CatchUp& catch_up_;
  Scope scope_{&executor_};

  // The hash of a point's group, and whether two are the same; its key stands for it, too.
  struct ByKey {
    using is_transparent = void;
    static std::string_view key(std::string_view key) { return key; }
    static std::string_view key(const Group& group) { return group.keys.begin(); }
    size_t operator()(const auto& a) const { return std::hash<std::string_view>()(key(a)); }
    bool operator()(const auto& a, const auto& b) const { return key(a) == key(b); }
  };
  BlockPool watcher_memory_, point_memory_;  // first: what is in them goes before
  std::unordered_set<Group, ByKey, ByKey, PoolAllocator<Group>> points_{PoolAllocator<Group>(&point_memory_)};
  IntervalTree<Group> ranges_;
  struct Ended {
    WatchersById watchers;  // owned; never empty
    StreamSink::OnClosed on_closed;
  };
  std::list<Ended> ended_;
  bool removals_scheduled_ = false;
  uint64_t watcher_count_ = 0;
  uint64_t long_keys_bytes_ = 0;
};

}  // namespace quorate::watch
