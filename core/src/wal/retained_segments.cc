#include "wal/retained_segments.h"

#include <algorithm>

#include "base/assert.h"
#include "base/durations.h"
#include "telemetry/log.h"

namespace quorate::wal {
namespace {

// So much space is left for the log and the engine until the next segment is released.
constexpr uint64_t kReserveSegments = 8;

}  // namespace

RetainedSegments::RetainedSegments(const Runtime& runtime, const SegmentDirectory& directory, DiskJobs& jobs,
                                   uint64_t segment_bytes)
    : runtime_(runtime),
      directory_(directory),
      jobs_(jobs),
      reserve_bytes_(kReserveSegments * segment_bytes) {}

void RetainedSegments::retain(std::optional<Index> after, uint64_t max_bytes) {
  after_ = after;
  max_bytes_ = max_bytes;
  prune(false);
  check_free_space();
}

// The engine or another program may fill the disk while no segment is released.
void RetainedSegments::check_free_space() {
  const uint64_t now_ns = runtime_.executor->clock().monotonic_ns();
  if (segments_.empty() || now_ns < next_check_ns_) return;
  next_check_ns_ = UINT64_MAX;
  jobs_.run_retrying(
      Lane::kBulk,
      [directory = directory_, reserve = reserve_bytes_] {
        return directory.has_free_space(reserve) ? Status() : Status(plugin::Code::kNoSpace);
      },
      [this, now_ns](const Status& status) {
        next_check_ns_ = now_ns + kSecond;
        if (!status.ok()) prune(true);
      });
}

uint64_t RetainedSegments::space_to_keep(const SegmentInfo& segment) const {
  // A read goes from one segment to the next, also through one that has no entries.
  if (!after_ || (segments_.empty() && segment.highest_entry <= *after_)) return 0;
  return bytes_ + segment.bytes + reserve_bytes_;
}

void RetainedSegments::on_released(const SegmentInfo& segment, bool is_kept) {
  QUORATE_ASSERT(segments_.empty() || segments_.back().sequence < segment.sequence,
                 "segments leave the log in their order");
  if (is_kept) {
    segments_.push_back(segment);
    bytes_ += segment.bytes;
  } else {
    discarded_ = std::max(discarded_, segment.highest_entry);
  }
  prune(/*all=*/!is_kept);  // the segments before a gap are of no use
}

std::optional<uint64_t> RetainedSegments::find(Index index) const {
  for (const SegmentInfo& segment : segments_) {
    if (segment.highest_entry >= index) return segment.sequence;
  }
  return std::nullopt;
}

void RetainedSegments::prune(bool all) {
  uint64_t up_to = 0;
  while (!segments_.empty()) {
    const SegmentInfo& oldest = segments_.front();
    const bool is_wanted = after_ && oldest.highest_entry > *after_;
    if (!all && is_wanted && bytes_ <= max_bytes_) break;
    up_to = oldest.sequence;
    discarded_ = std::max(discarded_, oldest.highest_entry);
    bytes_ -= oldest.bytes;
    segments_.pop_front();
  }
  QUORATE_ASSERT(!segments_.empty() || bytes_ == 0, "the bytes are those of the segments");
  if (up_to == 0) return;
  jobs_.run_retrying(
      Lane::kBulk, [directory = directory_, up_to] { return directory.remove_retained(up_to); },
      [this](const Status& status) {
        // The next removal or the next start tries again.
        if (!status.ok())
          log_warn(runtime_.log, "cannot delete a retained log segment", {{"detail", status.text()}});
      });
}

}  // namespace quorate::wal
