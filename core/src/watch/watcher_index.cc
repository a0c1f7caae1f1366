#include "watch/watcher_index.h"

#include <algorithm>

namespace quorate::watch {
namespace {

// Of the bytes of a range those that most have not.
uint64_t long_part(uint64_t bytes) {
  constexpr uint64_t kUsual = 1024;
  return std::max(bytes, kUsual) - kUsual;
}

}  // namespace

WatcherIndex::~WatcherIndex() {
  for (Ended& ended : ended_) {
    ended.watchers.clear_and_dispose([this](Watcher* watcher) {
      watcher->group->watchers.erase(watcher->group->watchers.iterator_to(*watcher));
      free(watcher);
    });
  }
}

const Group& WatcherIndex::group_of(const api::Interval& interval) {
  if (!interval.is_point()) return ranges_[KeyRange(interval)];
  return *points_.emplace(KeyRange(interval)).first;
}

// A client's own limit is no help against many clients, each of which holds a little less.
bool WatcherIndex::can_add(const api::Interval& interval) const {
  const uint64_t more = long_part(KeyRange::bytes_of(interval));
  return more == 0 || long_keys_bytes_ + more <= options_.long_keys_bytes;
}

Watcher& WatcherIndex::add(Stream& stream, const api::Interval& interval, int64_t first_revision) {
  Watcher& watcher = *new (watcher_memory_.take(sizeof(Watcher))) Watcher(first_revision);
  watcher.stream = &stream;
  remove_ended(1);  // clients that keep reconnecting must not outrun the removals
  const Group& group = group_of(interval);
  if (group.watchers.empty()) long_keys_bytes_ += long_part(group.keys.bytes());
  watcher.group = &group;
  group.watchers.push_back(watcher);
  if (++watcher_count_ == 1) source_.collect(true);
  return watcher;
}

void WatcherIndex::remove(Watcher& watcher) {
  const Group& group = *watcher.group;
  group.watchers.erase(group.watchers.iterator_to(watcher));
  if (--watcher_count_ == 0) source_.collect(false);
  catch_up_.forget_old(executor_.clock().monotonic_ns());
  catch_up_.sync(watcher);
  free(&watcher);
  if (!group.watchers.empty()) return;
  catch_up_.on_group_ended(group);
  long_keys_bytes_ -= long_part(group.keys.bytes());
  if (!group.keys.is_point()) return ranges_.erase(group.keys);
  points_.erase(points_.find(group));
  // A table keeps the size that it had once.
  constexpr size_t kLarge = 4096;
  if (points_.bucket_count() > kLarge && points_.size() < points_.bucket_count() / 8) points_.rehash(0);
}

void WatcherIndex::free(Watcher* watcher) {
  watcher->~Watcher();
  watcher_memory_.give(watcher, sizeof(Watcher));
}

void WatcherIndex::remove_later(WatchersById watchers, StreamSink::OnClosed on_closed) {
  QUORATE_ASSERT(!watchers.empty(), "each slice has a watcher to remove");
  for (Watcher& watcher : watchers) {
    catch_up_.sync(watcher);
    watcher.discard_from(0);
    watcher.stream = nullptr;
  }
  ended_.push_back({std::move(watchers), std::move(on_closed)});
  schedule_removals();
}

void WatcherIndex::remove_ended(uint32_t most) {
  for (; most != 0 && !ended_.empty(); --most) {
    Ended& ended = ended_.front();
    Watcher& watcher = *ended.watchers.begin();
    ended.watchers.erase(ended.watchers.begin());
    if (ended.on_closed) ended.on_closed(watcher.group->keys.begin());
    remove(watcher);
    if (ended.watchers.empty()) ended_.pop_front();
  }
}

void WatcherIndex::schedule_removals() {
  if (ended_.empty() || std::exchange(removals_scheduled_, true)) return;
  executor_.post(scope_.guard([this] {
    removals_scheduled_ = false;
    remove_ended(kRemovalsPerIteration);
    schedule_removals();
  }));
}

bool WatcherIndex::is_consistent() {
  uint64_t count = 0;
  bool has_empty_group = false;
  const auto add = [&](const Group& group) {
    count += group.watchers.size();
    has_empty_group = has_empty_group || group.watchers.empty();
  };
  for (const Group& group : points_) add(group);
  ranges_.for_each(add);
  return count == watcher_count_ && !has_empty_group;
}

}  // namespace quorate::watch
