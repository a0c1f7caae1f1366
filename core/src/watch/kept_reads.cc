#include "watch/kept_reads.h"

#include "base/assert.h"

namespace quorate::watch {

void KeptReads::add(const Ref& read, uint64_t max_bytes) {
  constexpr uint64_t kReadOverhead = 256, kEventOverhead = 160;
  uint64_t bytes = kReadOverhead;
  for (const EventRef& event : read->events) bytes += event->plain.size() + kEventOverhead;
  if (const auto same = index_.find(read->from); same != index_.end()) drop(same);
  while (!kept_.empty() && bytes_ + bytes > max_bytes) drop_oldest();
  index_[read->from] =
      kept_.insert(kept_.end(), {read, bytes, executor_->clock().monotonic_ns() + max_age_ns_});
  bytes_ += bytes;
  if (!has_timer_) drop_expired();
}

KeptReads::Ref KeptReads::find(const Position& position) const {
  const auto after = index_.upper_bound(position);
  if (after == index_.begin()) return nullptr;
  const Ref& read = std::prev(after)->second->read;
  return position < Position{std::get<0>(read->from), std::get<1>(read->from), read->end} ? read : nullptr;
}

void KeptReads::forget(uintptr_t group) {
  auto at = index_.lower_bound({group, 0, 0});
  while (at != index_.end() && std::get<0>(at->first) == group) at = drop(at);
}

void KeptReads::clear() {
  while (!kept_.empty()) drop_oldest();
}

KeptReads::Index::iterator KeptReads::drop(Index::iterator at) {
  bytes_ -= at->second->bytes;
  kept_.erase(at->second);
  QUORATE_ASSERT(kept_.empty() == (bytes_ == 0), "each kept read is counted once");
  return index_.erase(at);
}

void KeptReads::drop_expired() {
  const uint64_t now = executor_->clock().monotonic_ns();
  while (!kept_.empty() && kept_.front().until_ns <= now) drop_oldest();
  has_timer_ = !kept_.empty();
  if (has_timer_) scope_.after(kept_.front().until_ns - now, [this] { drop_expired(); });
}

}  // namespace quorate::watch
