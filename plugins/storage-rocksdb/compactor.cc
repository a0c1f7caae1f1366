#include "compactor.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "compact_range.h"
#include "store.h"

namespace quorate::rocks {
namespace {

using Family = rocksdb::ColumnFamilyMetaData;

rocksdb::CompactRangeOptions manual_compaction() {
  rocksdb::CompactRangeOptions options;
  options.exclusive_manual_compaction = false;
  options.allow_write_stall = true;  // or it waits until a busy store is idle
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kSkip;
  return options;
}

std::vector<plugin::TableExtent> tables_of(const Family& family) {
  std::vector<plugin::TableExtent> tables;
  for (const rocksdb::LevelMetaData& level : family.levels)
    for (const rocksdb::SstFileMetaData& table : level.files)
      tables.push_back({table.smallestkey, table.largestkey, table.size});
  return tables;
}

std::string file_name(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// The highest sequence number that all open views can see.
uint64_t seen_by_all_views(rocksdb::DB& db) {
  uint64_t views = 0, oldest = 0;
  const uint64_t latest = db.GetLatestSequenceNumber();
  if (db.GetIntProperty(rocksdb::DB::Properties::kNumSnapshots, &views) && views == 0) return latest;
  (void)db.GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotSequence, &oldest);
  return oldest;
}

// RocksDB lists blob files by ascending number, which is their age.
bool has_blob_file_up_to(const Family& family, uint64_t number) {
  return !family.blob_files.empty() && family.blob_files.front().blob_file_number <= number;
}

// Enough to be worth copying the live values: a quarter of the files' bytes.
bool has_much_blob_garbage(const Family& family) {
  uint64_t garbage = 0;
  for (const rocksdb::BlobMetaData& file : family.blob_files) garbage += file.garbage_blob_bytes;
  return garbage > family.blob_file_size / 4;
}

const rocksdb::SstFileMetaData* table_with_oldest_blob(const Family& family) {
  const rocksdb::SstFileMetaData* found = nullptr;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    for (const rocksdb::SstFileMetaData& table : level.files) {
      if (table.oldest_blob_file_number == 0) continue;
      if (found == nullptr || table.oldest_blob_file_number < found->oldest_blob_file_number) found = &table;
    }
  }
  return found;
}

}  // namespace

Compactor::Compactor(Database* database, const Settings& settings)
    : database_(*database),
      step_bytes_(settings.compaction_bytes()),
      keeps_blobs_(settings.min_blob_size != 0),
      trigger_(settings.compaction_bytes()) {}

Family Compactor::metadata(uint32_t keyspace) const {
  Family family;
  database_.db->GetColumnFamilyMetaData(database_.families[keyspace], &family);
  return family;
}

void Compactor::note_table(const std::string& path, const rocksdb::TableProperties& properties) {
  if (properties.num_deletions == 0 && properties.num_range_deletions == 0) return;
  const std::lock_guard lock(tables_mutex_);
  tables_with_tombstones_.insert(file_name(path));
}

void Compactor::note_table_deleted(const std::string& path) {
  const std::lock_guard lock(tables_mutex_);
  tables_with_tombstones_.erase(file_name(path));
}

// The tables of the last level that have tombstones, which no view needs any more.
std::vector<plugin::TableExtent> Compactor::tables_to_purge(uint32_t keyspace) {
  const uint64_t sequence = seen_by_all_views(*database_.db);
  const Family family = metadata(keyspace);
  std::vector<plugin::TableExtent> tables;
  const std::lock_guard lock(tables_mutex_);
  for (const rocksdb::SstFileMetaData& table : family.levels.back().files) {
    if (table.largest_seqno <= sequence && tables_with_tombstones_.contains(file_name(table.name)))
      tables.push_back({table.smallestkey, table.largestkey, table.size});
  }
  return tables;
}

rocksdb::Status Compactor::purge(uint32_t keyspace, const plugin::TableExtent& table) {
  rocksdb::CompactRangeOptions options = manual_compaction();
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  return compact_range(database_, options, keyspace, table.first_key, table.last_key);
}

rocksdb::Status Compactor::reclaim(uint64_t live_bytes, bool* more) {
  const Family family = metadata();
  const uint64_t file_bytes = family.size + family.blob_file_size;
  *more = true;
  if (pass_position_) {
    const std::string end(1, kTie);
    rocksdb::Status s = step(0, &*pass_position_, end);
    if (*pass_position_ == end) pass_position_.reset();
    return s;
  }
  for (uint32_t keyspace = 0; keyspace < database_.families.size(); ++keyspace) {
    if (const auto tables = tables_to_purge(keyspace); !tables.empty())
      return purge(keyspace, tables.front());
  }
  if (!has_blob_file_up_to(family, last_blob_file_) &&
      (!keeps_blobs_ || (trigger_.is_over_limit(file_bytes, live_bytes) && has_much_blob_garbage(family))))
    last_blob_file_ = last_blob_file_to_clean(family);
  if (has_blob_file_up_to(family, last_blob_file_)) return clean_oldest_blob_files(family, last_blob_file_);
  *more = trigger_.is_due(file_bytes, live_bytes, database_);
  if (*more) pass_position_ = std::string();
  return rocksdb::Status::OK();
}

// In steps, because one manual compaction can need free space for its whole range.
rocksdb::Status Compactor::compact_tables(uint32_t keyspace, const std::string& first,
                                          const std::string& last) {
  for (std::string position = first; position < last && !database_.closing();)
    if (rocksdb::Status s = step(keyspace, &position, last); !s.ok()) return s;
  for (const plugin::TableExtent& table : tables_to_purge(keyspace)) {
    if (table.last_key < first || table.first_key > last || database_.closing()) continue;
    if (rocksdb::Status s = purge(keyspace, table); !s.ok()) return s;
  }
  return rocksdb::Status::OK();
}

// Advances *position, also when it fails. REQUIRES: *position < end.
rocksdb::Status Compactor::step(uint32_t keyspace, std::string* position, const std::string& end) {
  const std::string first = std::exchange(
      *position, plugin::end_of_step(tables_of(metadata(keyspace)), *position, end, step_bytes_));
  return compact_range(database_, manual_compaction(), keyspace, first, *position);
}

rocksdb::Status Compactor::clean_blob_files() {
  Family family = metadata();
  const uint64_t last_file = last_blob_file_to_clean(family);
  for (; has_blob_file_up_to(family, last_file) && !database_.closing(); family = metadata())
    if (rocksdb::Status s = clean_oldest_blob_files(family, last_file); !s.ok()) return s;
  return rocksdb::Status::OK();
}

uint64_t Compactor::last_blob_file_to_clean(const Family& family) const {
  uint64_t last = 0;
  for (const rocksdb::BlobMetaData& file : family.blob_files)
    if (!keeps_blobs_ || file.garbage_blob_bytes != 0) last = file.blob_file_number;
  return last;
}

// Rewrites one table that refers to the oldest file. Its values in the oldest files move into the new tables,
// or into a new blob file. REQUIRES: has_blob_file_up_to(family, last_file).
rocksdb::Status Compactor::clean_oldest_blob_files(const Family& family, uint64_t last_file) {
  const rocksdb::SstFileMetaData* table = table_with_oldest_blob(family);
  if (table == nullptr) return rocksdb::Status::Corruption("no table refers to the blob files");
  double count = 0;
  uint64_t live_bytes = 0;
  for (const rocksdb::BlobMetaData& file : family.blob_files) {
    if (file.blob_file_number > last_file || live_bytes >= step_bytes_) break;
    live_bytes += file.total_blob_bytes - file.garbage_blob_bytes;
    ++count;
  }
  rocksdb::CompactRangeOptions options = manual_compaction();
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  options.blob_garbage_collection_policy = rocksdb::BlobGarbageCollectionPolicy::kForce;
  options.blob_garbage_collection_age_cutoff =  // a share of the files, which RocksDB rounds down
      std::min(1.0, (count + 0.5) / static_cast<double>(family.blob_files.size()));
  return compact_range(database_, options, 0, table->smallestkey, table->largestkey);
}

}  // namespace quorate::rocks
