#include "mvcc/dead_records.h"

#include "base/assert.h"

namespace quorate::mvcc {

void DeadRecords::add(const KeyVersion& version) {
  const uint64_t size = logical_record_size(version);
  QUORATE_ASSERT(size <= INT32_MAX && version.mod.sub <= UINT32_MAX, "a record fits into the list");
  ranges_[version.mod.main / kRangeRevisions].records.push_back(
      {version.mod.main, static_cast<uint32_t>(version.mod.sub), static_cast<uint32_t>(size),
       version.tombstone});
  ++count_;
  bytes_ += size;
}

RecordKey DeadRecords::take_first() {
  QUORATE_ASSERT(!ranges_.empty(), "a dead record is left");
  Range& range = ranges_.begin()->second;
  const Record record = range.records[range.taken++];
  if (range.taken == range.records.size()) ranges_.erase(ranges_.begin());
  --count_;
  bytes_ -= record.size;
  return {{record.main, record.sub}, record.tombstone != 0};
}

}  // namespace quorate::mvcc
