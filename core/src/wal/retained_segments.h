// The segments that the log has released but keeps for reading, so that a member which is behind can catch up
// without a snapshot.
//
// They are consecutive, and the log's own segments follow them. Keeping them is a favour: they go as soon as
// they are not wanted, exceed their budget, or leave too little free space for the log and the engine. The
// oldest go first, since a reader cannot skip a segment.
//
// [loop] The writer moves a segment out of the log; this class decides whether it is kept, and deletes it.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "wal/disk_jobs.h"
#include "wal/recovery.h"
#include "wal/segments.h"

namespace quorate::wal {

class RetainedSegments {
 public:
  RetainedSegments(const Runtime& runtime, const SegmentDirectory& directory, DiskJobs& jobs,
                   uint64_t segment_bytes);

  // From now on the entries after that index are wanted, or none, as far as their segments fit into
  // `max_bytes` together.
  void retain(std::optional<Index> after, uint64_t max_bytes);
  bool is_enabled() const { return after_.has_value(); }

  // Returns the free space without which the log's oldest segment is not to be kept, or 0 if it is not
  // wanted.
  uint64_t space_to_keep(const SegmentInfo& segment) const;
  // That segment has left the log.
  void on_released(const SegmentInfo& segment, bool is_kept);

  // Returns the sequence number of the oldest segment that has this entry or a later one.
  std::optional<uint64_t> find(Index index) const;
  // No entry up to this one can be read any more.
  Index discarded() const { return discarded_; }
  uint64_t bytes() const { return bytes_; }

 private:
  void check_free_space();
  void prune(bool all);

  const Runtime& runtime_;
  const SegmentDirectory& directory_;
  DiskJobs& jobs_;
  const uint64_t reserve_bytes_;  // stay free on the disk

  std::deque<SegmentInfo> segments_;
  uint64_t bytes_ = 0;
  std::optional<Index> after_;
  uint64_t max_bytes_ = 0;
  uint64_t next_check_ns_ = 0;
  Index discarded_;
};

}  // namespace quorate::wal
