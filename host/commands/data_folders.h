// Checks a member's directories before a start or a restore.
#pragma once

#include "host/config/config.h"

namespace quorate::host {

// What is there already under --data-dir and --wal-dir must be a folder whose files this user can read.
plugin::Status check_folders(const Config& config);

}  // namespace quorate::host
