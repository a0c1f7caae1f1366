// The plugins that a command loads.
#pragma once

#include <string>
#include <vector>

#include "host/auth/backend.h"
#include "host/base/machine.h"
#include "host/config/plugins_toml.h"
#include "host/loader/loader.h"
#include "host/log/log.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/transport.h"

namespace quorate::host {

class Services;

// Keeps an object for whoever may outlive its maker: a thread of a plugin, say.
template <typename T>
T* lasting(plugin::Ref<T> object) {
  static auto* kept = new std::vector<plugin::Ref<T>>;
  kept->push_back(object);
  return object.get();
}

// The plugins of one node. They are created by their configuration's order, and every error names its place
// in it.
class Plugins {
 public:
  // Engines are given out behind guard_engine(), with this timeout. `auth_offload` is the service for auth
  // plugins, and lives as long as the process. make_engine() needs none.
  explicit Plugins(LogSink* log, uint64_t storage_timeout_ns = 0, plugin::Offload* auth_offload = nullptr);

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

  // After load(): another instance of the auth plugin `name`, with other options. not_found: it is not
  // loaded.
  plugin::Status create_again(const PluginsConfig& config, std::string_view name,
                              const std::vector<std::pair<std::string, std::string>>& options,
                              plugin::Ref<plugin::Object>* out);

  // Both, for a storage engine alone.
  plugin::Status make_engine(const PluginChoice& choice, plugin::Ref<plugin::Engine>* out,
                             uint64_t* capabilities);

 private:
  // What a plugin is given; its lines in the log bear its name.
  plugin::HostServices* services(const std::string& name, const PluginRequest* request = nullptr);
  plugin::Status create_auth(const PluginChoice& choice, const LoadedPlugin& loaded);
  plugin::Status load_one(const PluginChoice& choice, const LoadedPlugin** out);
  template <typename T>
  plugin::Status create_one(const PluginChoice& choice, const LoadedPlugin& loaded, plugin::Ref<T>* out);
  plugin::Status create_engine(const PluginChoice& choice, const LoadedPlugin& loaded,
                               plugin::Ref<plugin::Engine>* out);

  LogSink* log_;
  const uint64_t storage_timeout_ns_;
  plugin::Offload* const auth_offload_;
  std::map<std::string, const Services*> services_;  // by the plugin's name
  Loader loader_;                                    // one for all: it notices a plugin that is there twice
  const LoadedPlugin* storage_ = nullptr;
  std::vector<const LoadedPlugin*> transports_;
  std::vector<const LoadedPlugin*> loaded_auth_;  // null: optional, and not installed
  std::vector<AuthPlugin> auth_;
};

}  // namespace quorate::host
