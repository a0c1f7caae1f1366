// The plugins of a member.
#pragma once

#include <string>
#include <vector>

#include "host/auth/backend.h"
#include "libs/io/base/machine.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::host {

// The plugins of one node. They are created by their configuration's order, and every error names its place
// in it.
class Plugins {
 public:
  // The arguments are those of PluginFactory.
  Plugins(LogSink* log, uint64_t storage_timeout_ns, plugin::Offload* auth_offload)
      : log_(log), factory_(log, storage_timeout_ns, auth_offload) {}

  // Everything but create().
  plugin::Status load(const PluginsConfig& config);
  plugin::Status create(const PluginsConfig& config, plugin::Ref<plugin::Engine>* engine,
                        std::vector<plugin::Ref<plugin::Transport>>* transports);
  uint64_t engine_capabilities() const { return storage_->info.capabilities; }
  // After load(): the engine, the transports and the auth plugins.
  std::vector<const LoadedPlugin*> loaded() const;
  // After create(), in the order of the list. They live as long as this.
  const std::vector<AuthPlugin>& auth() const { return auth_; }

  // After create(): `config` without the values that may be secrets, for printing.
  PluginsConfig without_secrets(PluginsConfig config) const;

  // After load(): another instance of the auth plugin that `wanted` names, with the options of `wanted`.
  // not_found: it is not loaded.
  plugin::Status create_again(const PluginsConfig& config, const PluginRequest& wanted,
                              plugin::Ref<plugin::Object>* out);

 private:
  plugin::Status create_auth(const PluginChoice& choice, const LoadedPlugin& loaded);

  LogSink* log_;
  PluginFactory factory_;
  const LoadedPlugin* storage_ = nullptr;
  std::vector<const LoadedPlugin*> transports_;
  std::vector<const LoadedPlugin*> loaded_auth_;  // null: optional, and not installed
  std::vector<AuthPlugin> auth_;
};

// What a transport calls gRPC and HTTP/1.1 in Transport::alpn().
inline constexpr std::string_view kGrpcProtocol = "h2", kHttpProtocol = "http/1.1";
bool speaks(plugin::Transport& transport, std::string_view protocol);
// The first transport that speaks gRPC, or null.
plugin::Transport* find_grpc(const std::vector<plugin::Ref<plugin::Transport>>& transports);

}  // namespace quorate::host
