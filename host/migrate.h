// `quorate migrate`: a stopped node's data moves to another storage engine.
#pragma once

#include <string>
#include <vector>

#include "libs/settings/config.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::host {

struct MigrateFlags {
  std::string to{};            // an engine
  std::string from_plugins{};  // the plugins.toml that describes the old engine; empty: the member's
};

// Takes its own flags out of the arguments behind `migrate`; what stays are a node's flags. False: a value
// is missing, or --to has no engine's name.
bool take_migrate_flags(std::vector<std::string>* arguments, MigrateFlags* out);

// 0, or 1 with the reason in the log. REQUIRES: no thread but the log's runs.
int migrate_data(const Config& config, const PluginsConfig& plugins, const MigrateFlags& flags, LogSink* log);

}  // namespace quorate::host
