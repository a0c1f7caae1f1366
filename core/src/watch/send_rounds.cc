#include "watch/send_rounds.h"

#include <algorithm>

#include "base/buggify.h"
#include "watch/stream.h"

namespace quorate::watch {

void SendRounds::add_event(Watcher& w, const EventRef& event) {
  const bool first = w.pending().empty();
  w.add_event(event);
  w.pack_events([&](std::span<const EventRef> many) {
    auto same = std::find_if(packs_.begin(), packs_.end(), [&](const Pack& pack) {
      return pack.previous == w.previous &&
             std::equal(many.begin(), many.end(), pack.events.begin(), pack.events.end());
    });
    if (same == packs_.end()) {
      packs_.push_back({{many.begin(), many.end()}, w.previous, pack(many, w.previous)});
      same = packs_.end() - 1;
    }
    return same->all;
  });
  if (first) w.stream->mark_dirty(w);
}

uint32_t SendRounds::add(Stream& stream) {
  dirty_.push_back(&stream);
  return static_cast<uint32_t>(dirty_.size() - 1);
}

void SendRounds::count_blocked(bool is_blocked) {
  QUORATE_ASSERT(is_blocked || blocked_ != 0, "only a blocked stream is unblocked");
  is_blocked ? ++blocked_ : --blocked_;
}

uint64_t SendRounds::pending_events() const {
  uint64_t count = 0;
  for (const Stream* stream : dirty_) count += stream != nullptr ? stream->pending_events() : 0;
  return count;
}

void SendRounds::schedule() {
  if (round_scheduled_) return;
  round_scheduled_ = true;
  if (buggify("watch: a late round"))
    next_round_ns_ = executor_.clock().monotonic_ns() + options_.round_ns_max;
  auto run = scope_.guard([this] { round(); });
  if (executor_.clock().monotonic_ns() >= next_round_ns_) {
    executor_.defer(std::move(run));
  } else {
    executor_.at(next_round_ns_, std::move(run));
  }
}

void SendRounds::round() {
  round_scheduled_ = false;
  if (source_.hold_back()) return;
  messages_in_round_ = 0;
  shared_responses_.begin_round();
  for (size_t i = 0; i < dirty_.size(); ++i) {
    Stream* const stream = std::exchange(dirty_[i], nullptr);
    if (stream != nullptr) stream->on_round();
  }
  shared_responses_.end_round();
  dirty_ = std::vector<Stream*>();
  next_round_ns_ = executor_.clock().monotonic_ns() +
                   std::min(messages_in_round_ * options_.round_ns_per_message, options_.round_ns_max);
}

}  // namespace quorate::watch
