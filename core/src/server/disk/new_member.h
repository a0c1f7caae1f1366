// Builds a member's directory from an etcd database, for a restore and for an import.
//
// Everything is made in "<directory>.tmp", opened as a node would open it, and then renamed. So a crash
// leaves either a whole member or leftovers, which the next attempt removes. A dry run checks the directories
// in the same way, and then builds the member elsewhere.
#pragma once

#include <memory>
#include <string>

#include "backup/database.h"
#include "backup/etcd_log.h"
#include "mvcc/store.h"
#include "server/state/membership.h"

namespace quorate::server {

// [loop]; blocks. Calls come in the order of their declarations, and stop at the first error.
class NewMember {
 public:
  static constexpr char kStagingSuffix[] = ".tmp";

  // `wal`: the log's directory; empty: inside `directory`. The environment and the options are borrowed.
  NewMember(const RestoreEnvironment& environment, const NodeOptions& node, std::string directory,
            std::string wal);
  // Removes what was made, unless commit() succeeded.
  ~NewMember();

  // Takes the lock. Errors: invalid (either directory has data), busy.
  plugin::Status begin();
  // Fills the engine and opens the store on it. The state stands for log entry (index, term).
  plugin::Status load(const backup::Database& database, const backup::StateRecords& records, int64_t bump,
                      bool allow_gaps, uint64_t index, uint64_t term);
  // Compares etcd's log with what was loaded.
  plugin::Status is_behind(const backup::EtcdLog& log, const backup::StateRecords& records, bool* behind);
  plugin::Status write_file(const std::string& name, std::string_view text);
  plugin::Status commit(const Membership& membership, Restored* out);
  // Of the log that commit() makes.
  const std::string& node_id() const { return node_id_; }

 private:
  plugin::Status divert_to_dry_run();
  plugin::Status clear_staging();
  plugin::Status clear_log();
  plugin::Status read_keys(const api::Interval& interval,
                           const std::function<bool(const mvcc::KeyValueView&)>& visit);
  void close_store();

  const RestoreEnvironment& environment_;
  const NodeOptions& node_;
  FileSystem& files_;
  std::string directory_, staging_, wal_;
  const std::string engine_;
  std::string node_id_ = std::string(16, '\0');
  plugin::Ref<File> lock_;  // set: the staging directory is ours
  bool made_wal_ = false;
  std::unique_ptr<mvcc::Store> store_;
  mvcc::Recovered recovered_;
};

// Reports to environment.progress once in a while.
backup::Database::Progress progress_of(const RestoreEnvironment& environment, const char* phase,
                                       uint64_t total);

}  // namespace quorate::server
