// Frees the space of deleted entries that LevelDB's own compactions leave in place.
//
// A manual compaction carries the tombstones of a key range to the last level that has tables there. It
// rewrites only the tables that they overlap. If a view was open when tombstones arrived, LevelDB kept the
// deleted entries, and has no reason to rewrite that table again. Such a table is recognised by its size, and
// one of its keys is written again to make a compaction overlap it.
#pragma once

#include <leveldb/db.h>

#include <optional>
#include <string>

#include "quorate/plugin/storage_space_support.h"

namespace quorate::level {

struct Database;
struct Settings;

// Keys are as they are stored. Except for note_deletions(), the caller holds the gate of the open database.
// Errors are those of reads and writes; LevelDB reports a failed compaction to the next write.
class Compactor {
 public:
  // `database` is borrowed.
  Compactor(Database* database, const Settings& settings);

  void note_deletions() { trigger_.note_deletions(); }  // [thread-safe]
  // [serial] One step of SpaceReclaimer::reclaim().
  leveldb::Status reclaim(uint64_t live_bytes, bool* more);
  // [thread-safe] Both keys are inclusive.
  leveldb::Status compact(std::string first, const std::string& last);

 private:
  leveldb::Status step(std::string* position, const std::string& end);
  leveldb::Status has_garbage(const plugin::TableExtent& table, bool* result) const;
  leveldb::Status write_again(const std::string& key);

  Database& database_;
  const uint64_t step_bytes_;
  plugin::ReclaimTrigger trigger_;
  std::optional<std::string> pass_position_;  // the key up to which the running pass has compacted
};

}  // namespace quorate::level
