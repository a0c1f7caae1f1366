// Whether a configuration would start: what can be told without a start, and without leaving anything behind.
#pragma once

#include "host/config/config.h"
#include "host/config/plugins_toml.h"

namespace quorate::host {

// Whether the data directory holds a member already, which ignores --initial-*.
bool is_initialized(const Config& config);
// Completes *config from DNS if --discovery-srv asks for that. Then check_bootstrap(), where a restore always
// forms a new cluster.
plugin::Status prepare_new_member(Config* config, LogSink* log);
// Looks at the disk and at the addresses, loads the plugins, checks their options, makes a dry run of
// a restore or an import, and prints the effective
// configuration on stdout. 0 or 1.
int check_config(Config config, const PluginsConfig& plugins, LogSink* log);

}  // namespace quorate::host
