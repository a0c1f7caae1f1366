// Lets an engine show the options that it runs with, defaults included, in metrics and benchmark reports.
// Compiled into the plugin; nothing of it crosses the boundary.
#pragma once

#include <string>

#include "quorate/plugin/options.h"
#include "quorate/plugin/storage.h"

namespace quorate::plugin {

// For Store::statistics(): reports each of table.values() as "PLUGIN.option.NAME=VALUE", with the value 1.
// May throw std::bad_alloc.
inline void report_options(std::string_view plugin_name, const OptionTable& table, StatisticsSink* sink) {
  for (const std::string& value : table.values()) {
    const std::string name = std::string(plugin_name).append(".option.").append(value);
    sink->statistic({name.data(), name.size()}, {"1", 1});
  }
}

}  // namespace quorate::plugin
