// Lists the records that have left the index and are still in the engine. It hands them out by ascending
// ranges of revisions, and within a range in the order in which they were added. Each takes 16 bytes.
//
// The versions of a key must be added in ascending order, and then also leave in that order. If a tombstone
// left the engine before the versions that it deletes, a crash between the two would bring the key back.
//
// [loop] Private to mvcc.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "mvcc/records.h"

namespace quorate::mvcc {

class DeadRecords {
 public:
  void add(const KeyVersion& version);
  // The list must not be empty.
  RecordKey take_first();

  bool empty() const { return count_ == 0; }
  uint64_t count() const { return count_; }
  uint64_t bytes() const { return bytes_; }  // the sum of their logical_record_size()

 private:
  // The order within a range hardly matters to the engine. A heap would cost 750 ns for each record.
  static constexpr int64_t kRangeRevisions = 256;

  struct Record {
    int64_t main;
    uint32_t sub;
    uint32_t size : 31;
    uint32_t tombstone : 1;
  };
  struct Range {
    std::vector<Record> records;
    size_t taken = 0;  // one revision can have millions of records, so the vector is not shifted
  };

  std::map<int64_t, Range> ranges_;
  uint64_t count_ = 0, bytes_ = 0;
};

}  // namespace quorate::mvcc
