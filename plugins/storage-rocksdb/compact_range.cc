// Before RocksDB 8.1, CompactRange() picks the families to flush while writes go on, and leaves out those
// that are empty. A concurrent batch is then flushed in part, and a crash tears it. DB::Flush() has no such
// race.
//
// No option turns that flush off. But the library asks whether it is needed through the dynamic linker, which
// finds this file's definition first (exports.map). That calls DB::Flush() and returns false. With a RocksDB
// that is linked otherwise, writes wait for the compaction instead.
#include "compact_range.h"

#include <dlfcn.h>
#include <rocksdb/version.h>

#include <utility>

#include "store.h"

#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 801
#define QUORATE_REPLACES_OVERLAP

// ColumnFamilyData::RangesOverlapWithMemtables(), whose header is not installed.
#define QUORATE_OVERLAP_SYMBOL                                \
  "_ZN7rocksdb16ColumnFamilyData26RangesOverlapWithMemtables" \
  "ERKNS_10autovectorINS_5RangeELm8EEEPNS_12SuperVersionEbPb"

namespace quorate::rocks {
namespace {

struct RunningCompaction;
thread_local RunningCompaction* running_compaction = nullptr;
std::atomic<bool> is_interposed{false};

struct RunningCompaction {
  explicit RunningCompaction(Database& compacted) : database(compacted) {
    if (!is_interposed) writes = std::unique_lock(database.write_mutex);
    running_compaction = this;
  }
  ~RunningCompaction() { running_compaction = nullptr; }

  Database& database;
  std::unique_lock<std::mutex> writes;
};

}  // namespace

[[gnu::visibility("default"), gnu::weak]] rocksdb::Status overlaps_memtables(
    void* family, const void* ranges, void* version, bool shows_data,
    bool* overlaps) asm(QUORATE_OVERLAP_SYMBOL);

rocksdb::Status overlaps_memtables(void* family, const void* ranges, void* version, bool shows_data,
                                   bool* overlaps) {
  static auto* const original =
      reinterpret_cast<decltype(&overlaps_memtables)>(dlsym(RTLD_NEXT, QUORATE_OVERLAP_SYMBOL));
  rocksdb::Status s = original(family, ranges, version, shows_data, overlaps);
  if (running_compaction == nullptr) return s;
  is_interposed = true;
  running_compaction->writes = {};
  if (!s.ok() || !std::exchange(*overlaps, false)) return s;
  return running_compaction->database.flush();
}

}  // namespace quorate::rocks
#endif

namespace quorate::rocks {

rocksdb::Status compact_range(Database& database, const rocksdb::CompactRangeOptions& options,
                              uint32_t keyspace, const rocksdb::Slice& first, const rocksdb::Slice& last) {
#ifdef QUORATE_REPLACES_OVERLAP
  RunningCompaction compaction(database);
#endif
  return database.db->CompactRange(options, database.families[keyspace], &first, &last);
}

}  // namespace quorate::rocks
