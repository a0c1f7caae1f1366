// Checks and creates a member's directories before a start or a restore.
#pragma once

#include "libs/settings/config.h"

namespace quorate::host {

// What is there already under --data-dir and --wal-dir must be a folder whose files this user can read.
plugin::Status check_folders(const Config& config);

// Creates both, and the folders above them, unless a restore will. With --check-config it only finds out
// whether it could.
plugin::Status make_folders(const Config& config);
// Whether the folder of `file` is missing, and a start makes it first.
bool awaits_new_folder(const Config& config, const std::string& file);

// Whether a process holds the lock of this file. Takes no lock itself.
bool is_locked(const std::string& path);

}  // namespace quorate::host
