// Connects the loop, the sockets, the plugins and the node; runs them, and stops them.
#pragma once

#include "libs/settings/config.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::host {

// Serves until SIGTERM or SIGINT (0) or until the node must not go on (1). A second signal ends the process
// at once. REQUIRES: SIGTERM and SIGINT are blocked, and no thread but the log's runs.
int run_member(Config& config, const PluginsConfig& plugins, LogSink* log);

}  // namespace quorate::host
