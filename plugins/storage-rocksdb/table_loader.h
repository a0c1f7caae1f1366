// Writes sorted entries straight into tables of the last level, without a memtable, a flush or a compaction.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/sst_file_writer.h>

#include <memory>
#include <optional>
#include <string>

namespace quorate::rocks {

// Fills one empty column family. [serial]; blocks. After an error it is of no further use.
class TableLoader {
 public:
  // `db` and `family` are borrowed. Keys are as they are stored.
  TableLoader(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family, uint64_t table_bytes)
      : db_(*db), family_(family), table_bytes_(table_bytes) {}

  bool accepts(const std::string& key) const { return !last_key_ || key > *last_key_; }
  // REQUIRES: accepts(key).
  rocksdb::Status put(const std::string& key, rocksdb::Slice value);
  // Makes all entries so far durable and visible.
  rocksdb::Status finish_table();

 private:
  rocksdb::Status begin_table();
  std::string path() const;

  rocksdb::DB& db_;
  rocksdb::ColumnFamilyHandle* const family_;
  const uint64_t table_bytes_;
  std::unique_ptr<rocksdb::SstFileWriter> table_;  // null: between tables
  std::optional<std::string> last_key_;
};

}  // namespace quorate::rocks
