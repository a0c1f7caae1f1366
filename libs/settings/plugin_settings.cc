#include "libs/settings/plugin_settings.h"

#include <algorithm>

#include "libs/io/base/descriptors.h"
#include "quorate/plugin/options.h"

namespace quorate::host {

namespace {

// Another engine's options may mean anything.
bool has_known_options(const PluginRequest& engine) {
  return engine.name == "rocksdb" || engine.name == "leveldb";
}

}  // namespace

bool is_shipped_plugin(const std::string& name) {
  return std::string_view("," QUORATE_SHIPPED_PLUGINS ",").find("," + name + ",") != name.npos;
}

void add_open_files_option(uint64_t limit, uint64_t memory_bytes, PluginRequest* engine) {
  const auto is_open_files = [](const auto& option) { return option.first == "open_files"; };
  if (!has_known_options(*engine) || std::ranges::any_of(engine->options, is_open_files)) return;
  engine->options.emplace_back("open_files", std::to_string(engine_files_for(limit, memory_bytes)));
}

std::vector<std::string> unworkable_settings(const PluginsConfig& plugins, uint64_t memory_bytes) {
  std::vector<std::string> problems;
  if (plugins.peer_transport == "transport-http")
    problems.push_back(plugins.source +
                       ": peer.transport: transport-http cannot call other members, so a cluster would elect "
                       "no leader; name transport-grpc or transport-tcp");
  const PluginRequest& engine = plugins.storage.request;
  if (!has_known_options(engine)) return problems;
  for (const auto& [name, value] : engine.options) {
    uint64_t bytes = 0;
    plugin::OptionTable sizes;
    sizes.size("block_cache", &bytes, 0, UINT64_MAX).size("memtable", &bytes, 0, UINT64_MAX);
    const plugin::Option option{{name.data(), name.size()}, {value.data(), value.size()}};
    if (!sizes.apply({&option, 1}).ok() || bytes < memory_bytes) continue;
    problems.push_back(plugins.source + ": storage.options." + name + ": " + std::to_string(bytes >> 20) +
                       " MiB do not fit into the member's " + std::to_string(memory_bytes >> 20) +
                       " MiB of memory; lower the option, or state the real size with --memory-bytes");
  }
  return problems;
}

}  // namespace quorate::host
