// The settings in plugins.toml that depend on the machine or on each other.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "libs/settings/plugins_toml.h"

namespace quorate::host {

// Finds settings that each plugin accepts, but with which the member would fail later.
// Each text names the setting and the cure. --check-config refuses them. A start only warns, because a single
// member with little data does work.
std::vector<std::string> unworkable_settings(const PluginsConfig& plugins, uint64_t memory_bytes);

// Whether a plugin of this full name is part of Quorate, and so marks all of its secret options.
bool is_shipped_plugin(const std::string& name);

// Sets the option `open_files` of RocksDB and LevelDB, unless the operator has. `limit` is that on open
// files.
void add_open_files_option(uint64_t limit, uint64_t memory_bytes, PluginRequest* engine);

}  // namespace quorate::host
