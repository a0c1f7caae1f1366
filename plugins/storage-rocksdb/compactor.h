// Frees the space of deleted entries that RocksDB's own compactions leave in place.
//
// Tables: a manual compaction carries the tombstones of a key range to the last level. It rewrites only the
// tables that they overlap. Tombstones that reach the last level, because a view still saw what they delete,
// are removed by rewriting their table once that view has closed.
//
// Blob files: RocksDB frees one only by moving the live values out of it and out of all older ones. A step
// does that for a few files, so that they are removed before the next ones are copied.
#pragma once

#include <rocksdb/db.h>

#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/plugin/storage_space_support.h"

namespace quorate::rocks {

struct Database;
struct Settings;

// Keys are as they are stored. Except for the note_ methods, the caller holds the gate of the open database.
class Compactor {
 public:
  // `database` is borrowed.
  Compactor(Database* database, const Settings& settings);

  void note_deletions() { trigger_.note_deletions(); }  // [thread-safe]
  // [thread-safe] For each table, before it becomes part of the database, and after it was deleted.
  void note_table(const std::string& path, const rocksdb::TableProperties& properties);
  void note_table_deleted(const std::string& path);
  // [serial] One step of SpaceReclaimer::reclaim().
  rocksdb::Status reclaim(uint64_t live_bytes, bool* more);
  // [thread-safe] Both keys are inclusive.
  rocksdb::Status compact_tables(uint32_t keyspace, const std::string& first, const std::string& last);
  // [thread-safe] Removes all blob files that have garbage; all of them if blob files are turned off.
  rocksdb::Status clean_blob_files();

 private:
  rocksdb::ColumnFamilyMetaData metadata(uint32_t keyspace = 0) const;
  rocksdb::Status step(uint32_t keyspace, std::string* position, const std::string& end);
  std::vector<plugin::TableExtent> tables_to_purge(uint32_t keyspace);
  rocksdb::Status purge(uint32_t keyspace, const plugin::TableExtent& table);
  uint64_t last_blob_file_to_clean(const rocksdb::ColumnFamilyMetaData& family) const;
  rocksdb::Status clean_oldest_blob_files(const rocksdb::ColumnFamilyMetaData& family, uint64_t last_file);

  Database& database_;
  const uint64_t step_bytes_;
  const bool keeps_blobs_;
  plugin::ReclaimTrigger trigger_;
  std::optional<std::string> pass_position_;  // the key up to which the running pass has compacted tables
  uint64_t last_blob_file_ = 0;               // reclaim() cleans the files up to this number
  // RocksDB's metadata counts the tombstones of only those tables whose statistics it has loaded.
  std::mutex tables_mutex_;
  std::set<std::string> tables_with_tombstones_;  // file names
};

}  // namespace quorate::rocks
