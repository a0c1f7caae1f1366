#include "watch/replay.h"

#include <algorithm>

#include "base/buggify.h"
#include "watch/events.h"

namespace quorate::watch {

WatchedChanges::WatchedChanges(const Watcher& watcher)
    : key_(watcher.group->keys.begin()),
      range_end_(watcher.group->keys.range_end()),
      query_{.interval = api::Interval::of(key_, range_end_),
             .from = {watcher.next(), 0},
             .puts = watcher.wants_puts,
             .deletes = watcher.wants_deletes,
             .with_previous = watcher.previous} {}

Replay::Replay(Executor& executor, mvcc::Store& store, const Watcher& watcher, Limits limits,
               UniqueFunction<bool()> may_continue, Task done)
    : executor_(executor),
      store_(store),
      wanted_(watcher),
      begin_(watcher.next()),
      limits_(limits),
      may_continue_(std::move(may_continue)),
      done_(std::move(done)) {}

std::span<const EventRef> Replay::events() const {
  return events_.empty() ? std::span<const EventRef>() : events_.events();
}

void Replay::read() {
  ++reads_;
  const uint64_t left = std::max(limits_.total_bytes - events_.bytes(), kSmallResponseBytes);
  wanted_.query().max_bytes =
      buggify("watch: history by the revision") ? 1 : std::min(left, limits_.read_bytes);
  store_.changes(wanted_.query(), [weak = weak_from_this()](const mvcc::Changes& result) {
    if (const auto self = weak.lock()) self->on_read(result);
  });
}

void Replay::on_read(const mvcc::Changes& result) {
  current_ = result.current;
  if (result.error != mvcc::ReadError::kNone) {
    if (result.error != mvcc::ReadError::kCompacted) error_ = result.text.empty() ? "unknown" : result.text;
    is_damaged_ = result.error == mvcc::ReadError::kCorrupt;
    return done_();
  }
  for (const mvcc::Change& change : result.changes) {
    auto event = std::make_shared<EncodedEvent>();
    event->revision = change.revision.main;
    event->is_delete = change.is_delete;
    event->plain = encode_event(change.is_delete, as_text(change.record), as_text(change.previous));
    event->with_previous = event->plain;
    events_.push_back(event, event->plain.size());
    if (const auto many = events_.to_pack(); !many.empty()) events_.pack(pack(many, false));
  }
  wanted_.query().from = result.next;
  if (is_complete()) return done_();
  executor_.post([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->read();
  });
}

bool Replay::is_complete() {
  constexpr uint64_t kMaxReads = 64;
  if (end() > current_ || events_.bytes() > limits_.total_bytes) return true;
  if (end() == begin_) return false;
  // Each read takes several loop iterations, however little of the response is left to fill.
  if (events_.bytes() > limits_.total_bytes / 2) return true;
  return reads_ >= kMaxReads || !may_continue_() || buggify("watch: a catch-up is sent read by read");
}

}  // namespace quorate::watch
