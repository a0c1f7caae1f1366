// Frees the space of deleted entries that LevelDB's own compactions leave in place.
//
// A manual compaction carries the tombstones of a key range to the last level that has tables there. It
// rewrites only the tables that they overlap. Releases up to 0.7.0 left deleted entries beside their
// tombstones if a view was open, and LevelDB has no reason to rewrite such a table. It is recognised by its
// size, and one of its keys is written again to make a compaction overlap it.
#pragma once

#include <leveldb/db.h>

#include <optional>
#include <string>

#include "paused_env.h"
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
  // [serial] Deletes the tables that only closed views have kept. True: it has flushed the memtable for that.
  bool remove_released_tables(leveldb::Env& env, const std::string& directory);
  // Protects the deletions that releases up to 0.7.0 left in another table than their values (library.h).
  // REQUIRES: the database was just opened, and `env` is paused. It may resume `env`.
  leveldb::Status repeat_split_deletions(PausedEnv& env);

 private:
  leveldb::Status step(std::string* position, const std::string& end);
  leveldb::Status has_garbage(const plugin::TableExtent& table, bool* result) const;
  leveldb::Status write_again(const std::string& key);

  Database& database_;
  const uint64_t step_bytes_;
  plugin::ReclaimTrigger trigger_;
  std::optional<std::string> pass_position_;       // the key up to which the running pass has compacted
  uint64_t table_bytes_ = 0;                       // when last seen
  std::optional<uint64_t> views_with_old_tables_;  // so many had been taken when the tables last changed
};

}  // namespace quorate::level
