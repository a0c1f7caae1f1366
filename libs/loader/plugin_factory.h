// Loads plugins, and creates their objects with the services of this machine.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "libs/io/log/log.h"
#include "libs/loader/loader.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/transport.h"

namespace quorate::host {

class Services;

// An entry of plugins.toml.
struct PluginChoice {
  PluginRequest request;
  std::string where;                      // "plugins.toml:12", or "built in"
  bool is_optional = false;               // not asked for by name: without options, it need not be installed
  std::vector<std::string> option_where;  // the same, of each of request.options
  // Of a transport: the listeners it serves.
  std::vector<plugin::ListenerRole> roles = {plugin::ListenerRole::kClient, plugin::ListenerRole::kPeer};
  std::set<std::string> non_text_options;  // the keys of numbers and booleans
};

// Puts "WHERE: " before the text of an error.
plugin::Status named(const std::string& where, const plugin::Status& status);

// Every error names the place of its choice. Plugins stay loaded until the process ends. [serial]
class PluginFactory {
 public:
  // Engines are given out behind guard_engine(), with this timeout. `auth_offload` is the service for auth
  // plugins, and lives as long as the process.
  explicit PluginFactory(LogSink* log, uint64_t storage_timeout_ns = 0,
                         plugin::Offload* auth_offload = nullptr);

  plugin::Status load(const PluginChoice& choice, const LoadedPlugin** out);
  // Sets *root to the plugin's new object, which the caller owns, and *made to its interface `id`, unless
  // that is null. Unlike the others, it does not name the place.
  plugin::Status create(PluginRequest request, const LoadedPlugin& loaded, const char* id, void** made,
                        plugin::Object** root);
  template <typename T>
  plugin::Status create(const PluginChoice& choice, const LoadedPlugin& loaded, plugin::Ref<T>* out) {
    void* made = nullptr;
    plugin::Object* root = nullptr;
    const plugin::Status status = create(choice.request, loaded, T::kId, &made, &root);
    if (status.ok()) *out = plugin::Ref<T>::adopt(static_cast<T*>(made));
    return named(choice.where, status);
  }
  plugin::Status create_engine(const PluginChoice& choice, const LoadedPlugin& loaded,
                               plugin::Ref<plugin::Engine>* out);
  // load() and create_engine().
  plugin::Status make_engine(const PluginChoice& choice, plugin::Ref<plugin::Engine>* out,
                             uint64_t* capabilities);

  // The options that a plugin has marked as secret. REQUIRES: it was created.
  std::set<std::string> secrets_of(const std::string& full_name) const;

 private:
  // What a plugin is given; its lines in the log bear its name.
  plugin::HostServices* services(const std::string& name, const PluginRequest* request = nullptr);

  LogSink* log_;
  const uint64_t storage_timeout_ns_;
  plugin::Offload* const auth_offload_;
  std::map<std::string, const Services*> services_;  // by the plugin's name
  Loader loader_;                                    // one for all: it notices a plugin that is there twice
};

}  // namespace quorate::host
