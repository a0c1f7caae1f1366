// --restore-from, and the flags that go with it.
#pragma once

#include "libs/settings/config.h"
#include "quorate/backup.h"

namespace quorate::host {

// The path is empty if no restore is asked for. Errors name the flag.
plugin::Status read_restore_flags(const Config& config, RestoreOptions* out);

}  // namespace quorate::host
