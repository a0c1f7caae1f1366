// A node's life, from a checked configuration to its exit code.
#pragma once

#include "host/config/config.h"
#include "host/config/plugins_toml.h"

namespace quorate::host {

// Serves until SIGTERM or SIGINT (0) or until the node must not go on (1). A second signal ends the process
// at once. REQUIRES: SIGTERM and SIGINT are blocked, and no thread but the log's runs.
int run_node(const Config& config, const PluginsConfig& plugins, LogSink* log);

}  // namespace quorate::host
