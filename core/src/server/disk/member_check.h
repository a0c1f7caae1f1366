// The check of a stopped member's directory, for the server and for every offline command. Apart from lock
// files, nothing is changed until the log and the engine have both been read, and fit together.
//
// Blocking; before the loop runs.
#pragma once

#include <functional>

#include "mvcc/store.h"
#include "server/disk/data_dir.h"
#include "wal/wal.h"

namespace quorate::server {

inline constexpr char kSalvageHint[] =
    "`quoratectl snapshot save --data-dir DIR --salvage FILE` saves what is intact";

// Errors: those of Wal::inspect(), and incompatible (another member's log).
plugin::Status read_checked_log(const Runtime& runtime, const DataDir& directory, const wal::Options& options,
                                wal::Recovered* log, wal::Wal::Opener* opener);
// The same without a lock file. REQUIRES: no member is writing the log.
plugin::Status read_log_unlocked(const Runtime& runtime, const DataDir& directory, wal::Recovered* log);

// As much of open_checked_store()'s verdict as can be had without the engine. Changes nothing.
plugin::Status check_engine_has_files(FileSystem& files, const DataDir& directory, const wal::Recovered& log);

// corruption, unless the log continues exactly where the engine's state ends.
plugin::Status check_log_continues_state(const wal::Recovered& log, const mvcc::Recovered& state);

// Calls Store::open().
using OpenStore = std::function<plugin::Status(const std::string& path, const mvcc::StoreOptions&)>;
// Opens the engine that the log names, and deletes the directories of unfinished snapshots and migrations.
plugin::Status open_checked_store(FileSystem& files, DataDir& directory, const wal::Recovered& log,
                                  mvcc::StoreOptions options, const OpenStore& open);

}  // namespace quorate::server
