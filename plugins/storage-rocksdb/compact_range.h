// DB::CompactRange(), made safe beside writes.
#pragma once

#include <rocksdb/db.h>

namespace quorate::rocks {

struct Database;

// [thread-safe] Both keys are inclusive. If a memtable overlaps them, all families are flushed first, at one
// point between two batches. The caller holds the gate of the open database.
rocksdb::Status compact_range(Database& database, const rocksdb::CompactRangeOptions& options,
                              uint32_t keyspace, const rocksdb::Slice& first, const rocksdb::Slice& last);

}  // namespace quorate::rocks
