#include "host/plugins/plugins.h"

#include <algorithm>

#include "host/auth/exception_barrier.h"
#include "libs/settings/flags_values.h"
#include "libs/settings/plugin_settings.h"
#include "quorate/plugin/auth.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;

Status Plugins::load(const PluginsConfig& config) {
  std::string names;
  for (const PluginChoice& choice : config.transports)
    names.append(names.empty() ? "" : ",").append(full_plugin_name(choice.request.kind, choice.request.name));
  log_->write(
      LogLevel::kInfo, kMainCaller, "using plugin configuration",
      json_fields({{"file", config.source},
                   {"storage", full_plugin_name(config.storage.request.kind, config.storage.request.name)},
                   {"transports", names},
                   {"peer-transport", config.peer_transport}}));
  if (Status s = factory_.load(config.storage, &storage_); !s.ok()) return s;
  for (const PluginChoice& choice : config.transports) {
    transports_.emplace_back();
    if (Status s = factory_.load(choice, &transports_.back()); !s.ok()) return s;
  }
  for (const PluginChoice& choice : config.auth) {
    Status s = factory_.load(choice, &loaded_auth_.emplace_back());
    if (s.code() == plugin::Code::kNotFound && choice.is_optional && choice.request.options.empty()) continue;
    if (!s.ok()) return s;
  }
  return {};
}

std::vector<const LoadedPlugin*> Plugins::loaded() const {
  std::vector<const LoadedPlugin*> all = {storage_};
  all.insert(all.end(), transports_.begin(), transports_.end());
  all.insert(all.end(), loaded_auth_.begin(), loaded_auth_.end());
  std::erase(all, nullptr);
  return all;
}

Status Plugins::create(const PluginsConfig& config, Ref<plugin::Engine>* engine,
                       std::vector<Ref<plugin::Transport>>* transports) {
  if (Status s = factory_.create_engine(config.storage, *storage_, engine); !s.ok()) return s;
  for (size_t i = 0; i < transports_.size(); ++i) {
    transports->emplace_back();
    if (Status s = factory_.create(config.transports[i], *transports_[i], &transports->back()); !s.ok())
      return s;
  }
  for (size_t i = 0; i < loaded_auth_.size(); ++i) {
    if (loaded_auth_[i] == nullptr) continue;
    if (Status s = create_auth(config.auth[i], *loaded_auth_[i]); !s.ok()) return s;
  }
  return {};
}

Status Plugins::create_auth(const PluginChoice& choice, const LoadedPlugin& loaded) {
  const PluginRequest& request = choice.request;
  const std::string name = full_plugin_name(request.kind, request.name);
  void* made = nullptr;
  plugin::Object* root = nullptr;
  if (Status s = factory_.create(request, loaded, nullptr, &made, &root); !s.ok())
    return named(choice.where, s);
  auth_.push_back({name, !request.options.empty(), Ref<plugin::Object>::adopt(root)});
  auto* setup = auth_.back().query<plugin::AuthSetup>();
  if (setup == nullptr) return {};
  Status status;
  const Status escaped = call_behind_barrier([&] { status = setup->load(); });
  return named(choice.where, named(name, escaped.ok() ? status : escaped));
}

PluginsConfig Plugins::without_secrets(PluginsConfig config) const {
  const auto hide = [this](PluginChoice& choice) {
    const std::string name = full_plugin_name(choice.request.kind, choice.request.name);
    if (choice.request.options.empty()) return;
    const std::set<std::string> secrets = factory_.secrets_of(name);
    for (auto& [key, value] : choice.request.options) {
      const std::string dotted = std::string(".").append(key, 0, key.size() - (key.ends_with("[]") ? 2 : 0));
      const bool is_marked = std::ranges::any_of(
          secrets, [&](const std::string& secret) { return dotted.ends_with("." + secret); });
      if (!is_marked &&
          (is_shipped_plugin(name) || !secrets.empty() || choice.non_text_options.contains(key)))
        continue;
      key = dotted.substr(1);
      value = "(hidden)";
    }
  };
  hide(config.storage);
  std::ranges::for_each(config.transports, hide);
  std::ranges::for_each(config.auth, hide);
  return config;
}

Status Plugins::create_again(const PluginsConfig& config, const PluginRequest& wanted,
                             Ref<plugin::Object>* out) {
  for (size_t i = 0; i < loaded_auth_.size(); ++i) {
    PluginRequest request = config.auth[i].request;
    if (request.name != wanted.name || loaded_auth_[i] == nullptr) continue;
    request.options = wanted.options;
    request.config_folder.clear();
    void* made = nullptr;
    return factory_.create(request, *loaded_auth_[i], nullptr, &made, out->out());
  }
  return Status(plugin::Code::kNotFound);
}

bool speaks(plugin::Transport& transport, std::string_view protocol) {
  const plugin::ByteView names = transport.alpn();
  return std::ranges::count(split_list({names.chars(), names.size}), protocol) != 0;
}

plugin::Transport* find_grpc(const std::vector<Ref<plugin::Transport>>& transports) {
  for (const Ref<plugin::Transport>& transport : transports)
    if (speaks(*transport, kGrpcProtocol)) return transport.get();
  return nullptr;
}

}  // namespace quorate::host
