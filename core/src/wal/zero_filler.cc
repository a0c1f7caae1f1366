#include "wal/zero_filler.h"

#include <algorithm>

#include "base/assert.h"

namespace quorate::wal {

void ZeroFiller::begin_segment(uint64_t sequence, uint64_t segment_bytes, uint64_t filled_to) {
  sequence_ = sequence;
  segment_bytes_ = segment_bytes;
  filled_to_ = filled_to;
  is_claimed_ = nullptr;
}

void ZeroFiller::fill_ahead(uint64_t log_end) {
  constexpr uint64_t kMaxMeanBatchBytes = 64 << 10;
  if (ahead_bytes_ == 0 || is_active() || mean_batch_bytes_ > kMaxMeanBatchBytes) return;
  const uint64_t from = std::max(filled_to_, std::min(segment_bytes_, log_end + kZeroGap));
  const uint64_t to = std::min(segment_bytes_, log_end + ahead_bytes_);
  // Each fill costs a sync, so it is at least half of the distance, or the rest of the segment.
  if (from >= to || to - from < std::min(ahead_bytes_ / 2, segment_bytes_ - from)) return;
  QUORATE_ASSERT(from >= log_end, "zeros never cover a batch");
  start_ = from;
  is_claimed_ = std::make_shared<std::atomic<bool>>(false);
  jobs_.run(
      Lane::kBulk,
      [directory = directory_, sequence = sequence_, from, to, is_claimed = is_claimed_] {
        return is_claimed->exchange(true) ? Status() : directory.fill(sequence, from, to);
      },
      [this, to, is_claimed = is_claimed_](const Status& status) {
        if (is_claimed != is_claimed_) return;  // it was called off, or is of an earlier segment
        is_claimed_ = nullptr;
        // Only speed is lost by an error. A file that fails here fails its own sync too.
        filled_to_ = status.ok() ? to : segment_bytes_;
        on_done_();
      });
}

uint64_t ZeroFiller::start() const {
  QUORATE_ASSERT(is_active(), "only an active fill has a start");
  return start_;
}

bool ZeroFiller::make_way(uint64_t offset) {
  if (offset <= start()) return true;
  if (is_claimed_->exchange(true)) return false;
  is_claimed_ = nullptr;  // other jobs have kept its lane busy
  return true;
}

}  // namespace quorate::wal
