// What a tool can do to a member's data directory without a server.
#pragma once

#include <string>
#include <vector>

#include "quorate/backup.h"

namespace quorate::host {

// Restores a snapshot into the directory of the member that the server flags `flags` describe, and sets
// `*data_directory` to its path. Blocks, and calls `progress` on this thread. Warnings go to standard error.
// The storage plugin stays loaded, so call it once in a process.
plugin::Status restore_offline(const std::vector<std::string>& flags, const RestoreOptions& options,
                               const decltype(RestoreEnvironment::progress)& progress,
                               std::string* data_directory);

}  // namespace quorate::host
