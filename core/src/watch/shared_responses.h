// Encodes a small response once for all watchers that get the same bytes. A watcher that keeps up gets a
// response for each revision, so a burst to many watchers would otherwise build the same header for each.
//
// Only the bytes are shared. Each stream still decides what its watcher gets and when, and its connection is
// charged for the whole response. A header has the Raft term, so responses last for one round of sending.
//
// [loop] Internal to watch.
#pragma once

#include <cstdint>
#include <vector>

#include "watch/watcher.h"
#include "wire/writer.h"

namespace quorate::watch {

class SharedResponses {
 public:
  // Sharing copies the event, which only pays for a small one.
  static constexpr uint64_t kMaxEventBytes = 1U << 10;
  static constexpr size_t kMaxResponses = 1024;

  void begin_round() { is_in_round_ = true; }
  void end_round() {
    is_in_round_ = false;
    responses_.clear();
  }

  // Returns the watcher's response that has only this event, and `revision` in its header. It is valid until
  // the next call. Null means that it is not shared, and the caller must put it together.
  // `write_head(wire::Writer&)` writes the fields before the event, in at most `head_bytes`.
  template <typename WriteHead>
  const plugin::Buffer* find_or_encode(const Watcher& watcher, const EventRef& event, int64_t revision,
                                       size_t head_bytes, const WriteHead& write_head) {
    const Variant variant{watcher.id, revision, watcher.previous};
    const size_t place = event->shared_response;
    if (place < responses_.size() && responses_[place].event == event)
      return responses_[place].variant == variant ? &responses_[place].bytes : nullptr;

    const plugin::Buffer& field = watcher.previous ? event->with_previous : event->plain;
    if (!is_in_round_ || !watcher.group->has_several_watchers() || field.size() > kMaxEventBytes ||
        responses_.size() == kMaxResponses)
      return nullptr;
    wire::Writer bytes(head_bytes + field.size());
    write_head(bytes);
    bytes.append({field.chars(), field.size()});
    event->shared_response = static_cast<uint16_t>(responses_.size());
    responses_.push_back({event, variant, bytes.take()});
    return &responses_.back().bytes;
  }

 private:
  // What can differ between two responses with the same event. Only an event's first variant is shared.
  struct Variant {
    int64_t watch_id = 0, revision = 0;
    bool has_previous = false;
    bool operator==(const Variant&) const = default;
  };
  struct Response {
    EventRef event;
    Variant variant;
    plugin::Buffer bytes;
  };

  std::vector<Response> responses_;
  bool is_in_round_ = false;
};

}  // namespace quorate::watch
