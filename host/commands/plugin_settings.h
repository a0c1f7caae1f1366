// Finds settings in plugins.toml that each plugin accepts, but with which the member would fail later.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "host/config/plugins_toml.h"

namespace quorate::host {

// Each text names the setting and the cure. --check-config refuses them. A start only warns, because a single
// member with little data does work.
std::vector<std::string> unworkable_settings(const PluginsConfig& plugins, uint64_t memory_bytes);

}  // namespace quorate::host
