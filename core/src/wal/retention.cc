// The part of Writer that keeps released segments for reading, and finds entries in them.
#include <algorithm>

#include "telemetry/log.h"
#include "wal/range_reader.h"
#include "wal/writer.h"

namespace quorate::wal {

namespace {

// Free space that is left for the log and the engine until the next segment is released.
constexpr uint64_t kReserveSegments = 8;

}  // namespace

void Writer::retain(std::optional<Index> after, uint64_t max_bytes) {
  retain_after_ = after;
  max_retained_bytes_ = max_bytes;
  prune_retained(false);
  check_reserve();
}

// The engine or another program may fill the disk while no segment is released.
void Writer::check_reserve() {
  constexpr uint64_t kIntervalNs = 1'000'000'000;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  if (retained_.empty() || now < next_reserve_check_ns_) return;
  next_reserve_check_ns_ = UINT64_MAX;
  jobs_.run_retrying(
      Lane::kBulk,
      [d = directory_, reserve = kReserveSegments * options_.segment_bytes] {
        return d.has_free_space(reserve) ? Status() : Status(plugin::Code::kNoSpace);
      },
      [this, now](const Status& s) {
        next_reserve_check_ns_ = now + kIntervalNs;
        if (!s.ok()) prune_retained(true);
      });
}

// The free space without which the segment is not retained; 0: it is not wanted.
uint64_t Writer::space_to_retain(const SegmentInfo& segment) const {
  // A read goes from one segment to the next, also through one that has no entries.
  if (!retain_after_ || (retained_.empty() && segment.highest_entry <= *retain_after_)) return 0;
  return retained_bytes_ + segment.bytes + kReserveSegments * options_.segment_bytes;
}

// The oldest segment has left the log. If it was not retained, those before it are of no use.
void Writer::on_retired(const SegmentInfo& segment, bool retained) {
  if (retained) {
    retained_.push_back(segment);
    retained_bytes_ += segment.bytes;
  } else {
    discarded_ = std::max(discarded_, segment.highest_entry);
  }
  prune_retained(!retained);
}

void Writer::prune_retained(bool all) {
  uint64_t up_to = 0;
  while (!retained_.empty()) {
    const SegmentInfo& front = retained_.front();
    const bool wanted = retain_after_ && front.highest_entry > *retain_after_;
    if (!all && wanted && retained_bytes_ <= max_retained_bytes_) break;
    up_to = front.sequence;
    discarded_ = std::max(discarded_, front.highest_entry);
    retained_bytes_ -= front.bytes;
    retained_.pop_front();
  }
  if (up_to == 0) return;
  jobs_.run_retrying(
      Lane::kBulk, [d = directory_, up_to] { return d.remove_retained(up_to); },
      [this](const Status& s) {
        // The next removal or the next start tries again.
        if (!s.ok()) log_warn(runtime_.log, "cannot delete a retained log segment", {{"detail", s.text()}});
      });
}

void Writer::read(const EntryRange& range, const ReadCursor& cursor, uint64_t bytes, ReadDone done) {
  const auto reaches = [&](const SegmentInfo& segment) { return segment.highest_entry >= range.first; };
  ReadCursor from{.sequence = segments_.back().sequence};
  if (auto old = std::ranges::find_if(retained_, reaches); old != retained_.end()) {
    from.sequence = old->sequence;
  } else if (auto live = std::ranges::find_if(segments_, reaches); live != segments_.end()) {
    from.sequence = live->sequence;
  }
  if (cursor.next == range.first && cursor.sequence >= from.sequence) from = cursor;
  auto result = std::make_shared<ReadResult>();
  jobs_.run_retrying(
      Lane::kRead,
      [d = directory_, range, from, last = segments_.back().sequence, bytes, result] {
        return read_range(d, range, from, last, bytes, result.get());
      },
      [result, done = std::move(done)](const Status& s) mutable { done(s, std::move(*result)); });
}

}  // namespace quorate::wal
