// Writes zeros ahead of the log's end, in the active segment.
//
// A sync of blocks that were written before changes no metadata of the file, and so is faster. The zeros
// double the bytes written, which pays only while batches are small.
//
// Zeros must never overwrite a batch. So while a fill is active, the writer stays before its start. If the
// writer gets there first, it calls the fill off, or waits if the worker thread has begun. One atomic
// exchange decides which of the two it is.
//
// [loop] At most one fill is active.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "wal/disk_jobs.h"
#include "wal/segments.h"

namespace quorate::wal {

class ZeroFiller {
 public:
  // Fills up to `ahead_bytes` beyond the log's end; 0 turns it off. `on_done` runs when a fill has ended,
  // unless it was called off or is of an earlier segment.
  ZeroFiller(const SegmentDirectory& directory, DiskJobs& jobs, uint64_t ahead_bytes,
             std::function<void()> on_done)
      : directory_(directory), jobs_(jobs), ahead_bytes_(ahead_bytes), on_done_(std::move(on_done)) {}

  // Another segment is active, and needs no zeros before `filled_to`. A fill of the last one no longer
  // counts.
  void begin_segment(uint64_t sequence, uint64_t segment_bytes, uint64_t filled_to);
  void on_batch(uint64_t bytes) { mean_batch_bytes_ = (7 * mean_batch_bytes_ + bytes) / 8; }
  // Starts a fill if one is worthwhile. `log_end` is where the next batch will begin.
  void fill_ahead(uint64_t log_end);

  bool is_active() const { return is_claimed_ != nullptr; }
  // No batch may reach beyond this offset. A fill must be active.
  uint64_t start() const;
  // Returns whether the writer may write up to `offset` now. If not, on_done follows. A fill must be active.
  bool make_way(uint64_t offset);

 private:
  const SegmentDirectory& directory_;
  DiskJobs& jobs_;
  const uint64_t ahead_bytes_;
  const std::function<void()> on_done_;

  uint64_t mean_batch_bytes_ = 0;  // a moving average
  uint64_t sequence_ = 0, segment_bytes_ = 0, filled_to_ = 0;
  // Of the active fill. Whoever sets the flag first, the worker thread or make_way(), has the range.
  uint64_t start_ = 0;
  std::shared_ptr<std::atomic<bool>> is_claimed_;
};

}  // namespace quorate::wal
