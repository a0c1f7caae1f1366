// `quorate migrate`: a stopped node's data moves to another storage engine.
#pragma once

#include <string>
#include <vector>

#include "host/config/config.h"
#include "host/config/plugins_toml.h"

namespace quorate::host {

// Takes `--to NAME` out of the arguments behind `migrate`; what stays are a node's flags. False: it is
// missing, or no engine's name.
bool take_engine(std::vector<std::string>* arguments, std::string* to);

// 0, or 1 with the reason in the log. REQUIRES: no thread but the log's runs.
int migrate_data(const Config& config, const PluginsConfig& plugins, const std::string& to, LogSink* log);

}  // namespace quorate::host
