// Inspects a member's directory, and saves and defragments a stopped member. Blocking; the caller's thread is
// the loop's. Unless stated otherwise, only the directories of the options are used, and errors are those of
// migrate().
#pragma once

#include "quorate/migrate.h"
#include "quorate/salvage.h"
#include "quorate/sha256.h"

namespace quorate {

struct DirectoryInfo {
  // Where the member's files and its log are, or will be.
  std::string member_directory, wal_directory;
  std::vector<std::string> lock_files;  // a running member holds their locks
  plugin::Status error;                 // the directory exists, and cannot be listed

  bool has_log = false;
  bool is_initialized = false;  // there is a log, or etcd's data: a start ignores --initial-*
  bool has_own_files = false;   // any of a Quorate member
  bool has_etcd_database = false;
  bool is_restored_or_imported = false;
  std::vector<std::string> engines;  // with a directory here; several after an interrupted migration

  bool has_identity = false;  // so it knows its cluster, even without a log
  // --data-dir and --wal-dir of the latest start. Empty: not set, or not recorded.
  std::string last_data_directory, last_wal_directory;
};

// Lists the directories. Takes no lock, writes nothing, and reads neither the log nor the engine.
DirectoryInfo inspect_directory(FileSystem& files, const NodeOptions& options);

// The error with which Node::start() would refuse the directory, given all of these options. A repair that it
// would begin is logged as a warning. Takes no lock, writes nothing, and needs no executor. So it does not
// open the engine, and reads the log only if no member `is_running` on it.
plugin::Status predict_start(const Runtime& runtime, const NodeOptions& options, bool is_running);

// Whether the log of a stopped member proves that its cluster was founded empty, and has never had users.
// Only a sole member's log can, while it still has every entry. Takes no lock, and writes nothing.
bool has_never_had_users(const Runtime& runtime, const NodeOptions& options);

struct PathToCopy {
  std::string from, to;  // a file or a directory
};

// What save_copied_member() needs in the directories of `copy`.
plugin::Status list_paths_to_copy(FileSystem& files, const DirectoryInfo& member, const DirectoryInfo& copy,
                                  bool is_salvage, std::vector<PathToCopy>* out);

struct SavedMember {
  int64_t revision = 0;
  uint64_t last_term = 0, last_index = 0;  // of the last entry that it holds
  std::string damage{};                    // of a salvage: why later writes may be missing; empty: none are
  SalvageLoss loss{};
};

// Passes a snapshot file to `output`, which may throw. Only a majority could determine which entries of the
// log are committed, so all are applied, as with --force-new-cluster. REQUIRES: the directories are a copy,
// which must never be started afterwards. A salvage saves the latest state that is intact, or if there is
// none, the intact records.
plugin::Status save_copied_member(const MigrateEnvironment& environment, const NodeOptions& copy,
                                  Salvage salvage, NewSha256 new_sha256,
                                  const std::function<void(std::string_view)>& output, SavedMember* out);

plugin::Status defragment_member(const MigrateEnvironment& environment, const NodeOptions& options);

}  // namespace quorate
