#include "watch/watcher.h"

#include <algorithm>

#include "wire/writer.h"

namespace quorate::watch {

EventRef pack(std::span<const EventRef> events, bool previous) {
  uint64_t size = 0;
  for (const EventRef& event : events) size += (previous ? event->with_previous : event->plain).size();
  wire::Writer out(size);
  for (const EventRef& event : events)
    out.append(as_text((previous ? event->with_previous : event->plain).view()));
  auto packed = std::make_shared<EncodedEvent>();
  packed->revision = events.front()->revision;
  packed->count = static_cast<uint32_t>(events.size());
  packed->plain = packed->with_previous = out.take();
  return packed;
}

std::span<const EventRef> Pending::to_pack() {
  constexpr size_t kMany = 512;
  constexpr uint64_t kSmall = 256;  // bytes, on average: larger ones are sent as they are
  std::vector<EventRef>& events = queue_->events;
  size_t& packed = queue_->packed;
  packed = std::min(packed, events.size());
  if (events.size() - packed < kMany) return {};
  while (events[packed]->revision != events.back()->revision) ++packed;
  const std::span<const EventRef> rest(events.begin() + static_cast<ptrdiff_t>(packed), events.end());
  if (rest.size() < kMany) return {};
  uint64_t bytes = 0;
  for (const EventRef& event : rest) bytes += std::max(event->plain.size(), event->with_previous.size());
  if (bytes <= rest.size() * kSmall) return rest;
  packed = events.size();
  return {};
}

void Pending::pack(EventRef all) {
  queue_->events.resize(queue_->packed++);
  queue_->events.push_back(std::move(all));
}

void Watcher::advance_to(int64_t revision) {
  QUORATE_ASSERT(!is_queued(), "the position of a queued watcher is fixed");
  if (revision > next_) is_just_past_event = false;
  next_ = std::max(next_, revision);
}

void Watcher::fall_behind_at(int64_t revision) {
  // A revision is sent whole, so what is pending of this one is read again too.
  pending_.take_back(revision);
  advance_to(revision);
}

void Watcher::rewind() {
  QUORATE_ASSERT(!is_queued() && !pending_.empty(), "only unsent events are read again");
  next_ = pending_.events().front()->revision;
  pending_.clear();
}

void Watcher::mark_sent() {
  const int64_t last = pending_.events().back()->revision;
  advance_to(last + 1);
  is_just_past_event = next_ == last + 1;
  pending_.clear();
  if (synced()) joining = Joining::kNever;
}

}  // namespace quorate::watch
