// What a tool can do to a member's data directory without a server.
#pragma once

#include <string>
#include <vector>

#include "quorate/backup.h"
#include "quorate/offline.h"

namespace quorate::ctl {

// Restores a snapshot into the directory of the member that the server flags `flags` describe, and sets
// `*data_directory` to its path. Blocks, and calls `progress` on this thread. Warnings go to standard error.
// The storage plugin stays loaded, so call it once in a process.
plugin::Status restore_offline(const std::vector<std::string>& flags, const RestoreOptions& options,
                               const decltype(RestoreEnvironment::progress)& progress,
                               std::string* data_directory, Restored* out);

// The engine that a server with this --plugins would use, if the data directory has another one's files.
// Otherwise empty, also after an error, which the server will report.
std::string engine_to_migrate_to(const std::string& plugins_file, const std::string& data_directory);

// As the server's flags of these names. The last two may be empty.
struct StoppedPaths {
  std::string data_dir, wal_dir, plugins;
};

// Copies the member into the empty directory `scratch`, and saves the copy; see save_copied_member(). The
// member's own directories may be read-only. Otherwise as restore_offline().
plugin::Status save_offline(const StoppedPaths& paths, const std::string& scratch, Salvage salvage,
                            const std::function<void(std::string_view)>& output, SavedMember* out);
plugin::Status defragment_offline(const StoppedPaths& paths);

}  // namespace quorate::ctl
