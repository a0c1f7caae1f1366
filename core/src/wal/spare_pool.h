// The spare files from which the log's next segments are made.
//
// A spare has its disk space already. So a full disk usually shows when a spare is created, while the log can
// refuse an append and still has space for votes. Recycled segments are used first, because their blocks have
// been written and need no zero-filling.
//
// [loop] The pool creates spares in the background. The writer creates one itself when it cannot go on
// without.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "wal/disk_jobs.h"
#include "wal/segments.h"

namespace quorate::wal {

class SparePool {
 public:
  struct Spare {
    uint64_t number = 0;      // in its file's name
    bool is_written = false;  // it has been a segment
  };
  static constexpr size_t kWanted = 2;

  // `found` are the numbers of the spares on the disk, which are all below `next_number`.
  SparePool(const SegmentDirectory& directory, DiskJobs& jobs, Clock& clock, uint64_t segment_bytes,
            const std::vector<uint64_t>& found, uint64_t next_number);

  size_t size() const { return spares_.size(); }
  bool empty() const { return spares_.empty(); }
  bool wants_more() const { return size() < kWanted; }

  // Returns a number that no file has, for one that is to become a spare.
  uint64_t new_number() { return next_number_++; }
  void add_created(uint64_t number) { spares_.push_back({number, false}); }
  void add_recycled(uint64_t number) { spares_.push_front({number, true}); }
  // The pool must not be empty.
  Spare take();
  // For a spare that could not be made a segment, and is unchanged.
  void put_back(Spare spare) { spares_.push_front(spare); }

  // Creates one spare in the background, unless there are enough, one is being created, or that has just
  // failed.
  void create_ahead();

 private:
  const SegmentDirectory& directory_;
  DiskJobs& jobs_;
  Clock& clock_;
  const uint64_t segment_bytes_;

  std::deque<Spare> spares_;
  uint64_t next_number_;
  bool is_creating_ = false;
  uint64_t retry_ns_ = 0;
};

}  // namespace quorate::wal
