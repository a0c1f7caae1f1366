#include "compactor.h"

#include <memory>
#include <utility>
#include <vector>

#include "store.h"
#include "tables.h"

namespace quorate::level {
namespace {

using leveldb::Slice;
using leveldb::Status;
using plugin::TableExtent;

constexpr uint64_t kStepMemtables = 8;

// Makes a ReclaimTrigger wait for no view.
struct NoViews {
  Database& database;
  uint64_t snapshots_taken() { return database.snapshots_taken(); }
  static bool holds_snapshot_among_first(uint64_t) { return false; }
};

}  // namespace

Compactor::Compactor(Database* database, const Settings& settings)
    : database_(*database), step_bytes_(kStepMemtables * settings.memtable), trigger_(step_bytes_) {}

Status Compactor::reclaim(uint64_t live_bytes, bool* more) {
  const std::string end(1, 1);  // of keyspace 0
  *more = true;
  if (pass_position_) {
    Status s = step(&*pass_position_, end);
    if (*pass_position_ == end) pass_position_.reset();
    return s;
  }
  const leveldb::Range records(Slice(), end);
  uint64_t file_bytes = 0;
  database_.level().GetApproximateSizes(&records, 1, &file_bytes);
  // A view keeps the tables that a pass replaces, so the pass waits unless it frees much more than it writes.
  NoViews no_views{database_};
  *more = trigger_.is_over_limit(file_bytes, 2 * live_bytes)
              ? trigger_.is_due(file_bytes, live_bytes, no_views)
              : trigger_.is_due(file_bytes, live_bytes, database_);
  if (*more) pass_position_ = std::string();
  return Status::OK();
}

// LevelDB deletes files only at the end of a background job, and an idle store has none.
bool Compactor::remove_released_tables(leveldb::Env& env, const std::string& directory) {
  if (const uint64_t bytes = database_.table_bytes(); std::exchange(table_bytes_, bytes) != bytes)
    views_with_old_tables_ = database_.snapshots_taken();
  if (!views_with_old_tables_ || database_.holds_snapshot_among_first(*views_with_old_tables_)) return false;
  std::vector<std::string> names;
  if (!env.GetChildren(directory, &names).ok()) return false;
  views_with_old_tables_.reset();
  std::erase_if(names, [](const std::string& name) { return !name.ends_with(".ldb"); });
  if (names.size() <= tables_of(database_.level()).size()) return false;
  database_.flush_memtable();
  return true;
}

// The new deletion lies above both tables, so the compaction that brings it there takes both.
Status Compactor::repeat_split_deletions(PausedEnv& env) {
  leveldb::WriteBatch deletions;
  bool has_deletions = false;
  for (const std::string& key : split_keys(database_.level())) {
    std::string value;
    Status s = database_.db->get(key, &value);
    if (s.ok() || s.IsCorruption()) continue;  // no compaction gets past a damaged block
    if (!s.IsNotFound()) return s;
    deletions.Delete(key);
    has_deletions = true;
  }
  if (!has_deletions) return Status::OK();
  if (Status s = database_.level().Write({}, &deletions); !s.ok()) return s;
  constexpr size_t kLevel0StopsFlushes = 12;  // LevelDB's kL0_StopWritesTrigger
  count_tables(database_.level(), 0) < kLevel0StopsFlushes ? env.resume_with_flush() : env.resume();
  database_.flush_memtable();
  return Status::OK();
}

// In steps, because LevelDB would merge many small tables of tombstones with all that they overlap at once.
Status Compactor::compact(std::string first, const std::string& last) {
  while (first < last && !database_.closing())
    if (Status s = step(&first, last); !s.ok()) return s;
  return Status::OK();
}

// Advances *position, also when it fails. REQUIRES: *position < end.
Status Compactor::step(std::string* position, const std::string& end) {
  leveldb::DB& db = database_.level();
  const std::string first =
      std::exchange(*position, plugin::end_of_step(tables_of(db), *position, end, step_bytes_));
  database_.compact_range(first, *position);
  for (const TableExtent& table : tables_of(db)) {
    if (table.last_key <= first || table.first_key > *position) continue;
    bool is_wasteful = false;
    if (Status s = has_garbage(table, &is_wasteful); !s.ok()) return s;
    if (!is_wasteful) continue;
    if (Status s = write_again(table.first_key); !s.ok()) return s;
    database_.compact_range(table.first_key, table.first_key);
  }
  return Status::OK();
}

// Whether the table is clearly larger than the live entries in its range.
Status Compactor::has_garbage(const TableExtent& table, bool* result) const {
  constexpr uint64_t kEntryOverhead = 11;        // sequence number and three lengths
  constexpr uint64_t kTableOverhead = 64 << 10;  // not worth a compaction
  const std::unique_ptr<leveldb::Iterator> it = database_.db->new_iterator(false);
  uint64_t live = 0;
  const auto is_explained = [&] { return table.bytes <= live + live / 16 + kTableOverhead; };
  for (it->Seek(table.first_key); it->Valid() && it->key().compare(table.last_key) <= 0 && !is_explained();
       it->Next())
    live += it->key().size() + it->value().size() + kEntryOverhead;
  *result = !is_explained();
  return it->status();
}

// Leaves the contents as they are.
Status Compactor::write_again(const std::string& key) {
  std::string value;
  const std::lock_guard lock(database_.write_mutex);
  const Status s = database_.db->get(key, &value);
  if (s.IsNotFound()) return database_.level().Delete({}, key);
  return s.ok() ? database_.level().Put({}, key, value) : s;
}

}  // namespace quorate::level
