// An open LevelDB whose points in time are iterators. See ADR 47.
//
// Never take one of LevelDB's snapshots. Under a snapshot, a compaction can put a deletion at the end of one
// table and the deleted value at the start of the next. LevelDB 1.23 may later compact the first table alone
// and drop the deletion. Without snapshots, a compaction writes each key once.
#pragma once

#include <leveldb/db.h>

#include <atomic>
#include <memory>

namespace quorate::level {

// Keeps the tables and memtables of one moment. An error of the iterator is permanent.
struct PointInTime {
  uint64_t write_count = 0;
  std::unique_ptr<leveldb::Iterator> iterator;
};

// The `Db` of plugin::SharedDatabase. [thread-safe], except for write().
class Library {
 public:
  explicit Library(leveldb::DB* owned) : db_(owned) {}
  leveldb::DB& db() { return *db_; }

  // [serial] Every write that changes the contents must use this.
  leveldb::Status write(leveldb::WriteBatch* batch) {
    ++write_count_;
    leveldb::Status status = db_->Write({}, batch);
    ++write_count_;
    return status;
  }
  // Whether the contents have stayed those of `point`, from its creation until now.
  bool is_current(const PointInTime& point) const {
    return point.write_count % 2 == 0 && point.write_count == write_count_;
  }

  std::unique_ptr<leveldb::Iterator> new_iterator(bool fill_cache) {
    leveldb::ReadOptions options;
    options.verify_checksums = true;
    options.fill_cache = fill_cache;
    return std::unique_ptr<leveldb::Iterator>(db_->NewIterator(options));
  }
  leveldb::Status get(const std::string& key, std::string* value) {
    leveldb::ReadOptions options;
    options.verify_checksums = true;
    return db_->Get(options, key, value);
  }

  // NOLINTBEGIN(readability-identifier-naming): the names that SharedDatabase calls
  const PointInTime* GetSnapshot() { return new PointInTime{write_count_, new_iterator(false)}; }
  void ReleaseSnapshot(const PointInTime* point) { delete point; }
  // NOLINTEND(readability-identifier-naming)

 private:
  const std::unique_ptr<leveldb::DB> db_;
  std::atomic<uint64_t> write_count_{0};  // of beginnings and ends, so it is odd during a write
};

}  // namespace quorate::level
