#include "watch/recent_events.h"

#include <algorithm>
#include <utility>

namespace quorate::watch {

RecentEvents::RecentEvents(Limits limits, int64_t from, Task on_read)
    : limits_(limits), on_read_(std::move(on_read)), from_(from) {}

RecentEvents::Iterator RecentEvents::find(int64_t revision) const {
  return std::partition_point(entries_.begin(), entries_.end(),
                              [revision](const Entry& entry) { return entry.event->revision < revision; });
}

void RecentEvents::add(EventRef event, std::string_view key, uint64_t now_ns) {
  // The previous value counts: deletes are small, and what they remove is not.
  const uint64_t bytes = event->plain.size() + event->with_previous.size() + key.size();
  entries_.push_back({std::move(event), std::string(key), now_ns, bytes});
  bytes_ += bytes;
}

void RecentEvents::add_cold(EventRef event, const mvcc::Event& source, uint64_t now_ns) {
  add(event, source.key, now_ns);
  const uint64_t bytes = source.record.size() + source.previous->record_size;
  if (*reading_bytes_ + bytes > limits_.held_bytes / 2) return;
  *reading_bytes_ += bytes;
  entries_.back().bytes += bytes;
  bytes_ += bytes;
  event->awaits_previous = true;
  cold_.push_back({std::move(event), source.record, *source.previous});
}

void RecentEvents::read_previous(mvcc::Store& store) {
  if (cold_.empty()) return;
  std::vector<mvcc::KeyVersion> versions;
  versions.reserve(cold_.size());
  for (const Cold& cold : cold_) versions.push_back(cold.previous);
  const int64_t before = cold_.front().event->revision - 1;
  auto done = [this, events = std::exchange(cold_, {}),
               weak = std::weak_ptr(reading_bytes_)](const mvcc::Fetched& fetched) {
    const auto reading_bytes = weak.lock();
    if (reading_bytes == nullptr) return;
    for (size_t i = 0; i < events.size(); ++i) {
      const auto& [event, record, previous] = events[i];
      *reading_bytes -= record.size() + previous.record_size;
      event->awaits_previous = false;
      // Otherwise its watchers read history, which reports the error.
      if (fetched.error == mvcc::ReadError::kNone && !fetched.records[i].empty())
        event->with_previous =
            encode_event(event->is_delete, as_text(record.view()), as_text(fetched.records[i]));
    }
    on_read_();
  };
  store.fetch(std::move(versions), std::move(done), before);
}

void RecentEvents::forget_old(uint64_t now_ns) {
  while (!entries_.empty()) {
    const int64_t revision = entries_.front().event->revision;
    const uint64_t limit = revision >= held_from_ ? limits_.held_bytes : limits_.bytes;
    if (bytes_ <= limit && now_ns - entries_.front().at_ns <= limits_.age_ns) return;
    // Whole revisions leave.
    for (; !entries_.empty() && entries_.front().event->revision == revision; entries_.pop_front())
      bytes_ -= entries_.front().bytes;
    from_ = revision + 1;
  }
}

void RecentEvents::reset(int64_t from) {
  entries_.clear();
  bytes_ = 0;
  from_ = from;
  held_from_ = INT64_MAX;
  if (*reading_bytes_ != 0) reading_bytes_ = std::make_shared<uint64_t>();
}

}  // namespace quorate::watch
