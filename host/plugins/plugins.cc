#include "host/plugins/plugins.h"

#include <cstring>
#include <filesystem>
#include <set>

#include "host/address/host_names.h"
#include "host/auth/exception_barrier.h"
#include "host/loader/config_services.h"
#include "host/loader/guarded_engine.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;

namespace {

Status named(const std::string& where, const Status& status) {
  return status.ok() ? status : Status(status.code(), where + ": " + status.text());
}

// Behind the refusal of a name that is not installed: those that are.
std::string installed_instead(const PluginRequest& request) {
  const std::string wanted = full_plugin_name(request.kind, request.name);
  const std::string before = "lib" + full_plugin_name(request.kind, "");
  std::set<std::string> names;
  for (const std::string& folder : default_plugin_folders()) {
    std::error_code error;
    for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
      const std::filesystem::path file = entry.path().filename();
      if (file.extension() == ".so" && file.string().rfind(before, 0) == 0)
        names.insert(file.stem().string().substr(3));
    }
  }
  if (names.empty())
    return "; the binary needs its plugins in ../lib/quorate/plugins, relative to its own directory: copy "
           "the "
           "whole installation (bin, lib and etc), or install it with `cmake --install`";
  if (names.count(wanted) != 0) return "; make the file and its directories readable for this user";
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "; the installed ones are " : ", ") + name;
  return text;
}

// What follows the loader's refusal, in the terms of plugins.toml.
std::string advice_on(const Status& refusal, const PluginRequest& request) {
  if (refusal.code() == plugin::Code::kNotFound)
    return request.path.empty() ? installed_instead(request)
                                : "; check `path`, which is relative to plugins.toml";
  if (std::error_code ignored; std::filesystem::is_directory(request.path, ignored))
    return "; `path` names the library itself, so add its name, such as lib" +
           full_plugin_name(request.kind, request.name) + ".so";
  if (request.kind == plugin::Kind::kStorage || std::strstr(refusal.text(), "unknown option") == nullptr)
    return {};
  return std::string("; options belong to the [[") + plugin::kind_name(request.kind) +
         "]] above them, so move those of another plugin below its own";
}

}  // namespace

Plugins::Plugins(LogSink* log, uint64_t storage_timeout_ns, plugin::Offload* auth_offload)
    : log_(log),
      storage_timeout_ns_(storage_timeout_ns),
      auth_offload_(auth_offload),
      loader_(services("host/plugins")) {}

plugin::HostServices* Plugins::services(const std::string& name, const PluginRequest* request) {
  static auto* const names = new SystemHostNames;
  Machine& m = machine();
  const auto made = plugin::make<Services>(&m.files, &m.clock, &m.random, log_->named(name));
  if (request != nullptr) made->set_config_folder(request->config_folder);
  if (request != nullptr && request->kind == plugin::Kind::kAuth) made->offer_to_auth(auth_offload_, names);
  services_.try_emplace(name, made.get());
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDelete): lasting() keeps a reference
  return lasting(made);
}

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
  if (Status s = load_one(config.storage, &storage_); !s.ok()) return s;
  for (const PluginChoice& choice : config.transports) {
    transports_.emplace_back();
    if (Status s = load_one(choice, &transports_.back()); !s.ok()) return s;
  }
  for (const PluginChoice& choice : config.auth) {
    Status s = load_one(choice, &loaded_auth_.emplace_back());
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
  if (Status s = create_engine(config.storage, *storage_, engine); !s.ok()) return s;
  for (size_t i = 0; i < transports_.size(); ++i) {
    transports->emplace_back();
    if (Status s = create_one(config.transports[i], *transports_[i], &transports->back()); !s.ok()) return s;
  }
  for (size_t i = 0; i < loaded_auth_.size(); ++i) {
    if (loaded_auth_[i] == nullptr) continue;
    if (Status s = create_auth(config.auth[i], *loaded_auth_[i]); !s.ok()) return s;
  }
  return {};
}

Status Plugins::create_auth(const PluginChoice& choice, const LoadedPlugin& loaded) {
  PluginRequest request = choice.request;
  const std::string name = full_plugin_name(request.kind, request.name);
  request.host = services(name, &request);
  void* made = nullptr;
  plugin::Object* root = nullptr;
  if (Status s = loader_.create(loaded, request, nullptr, &made, &root); !s.ok())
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
    const std::set<std::string> secrets = services_.at(name)->secrets();
    const bool is_shipped =
        std::string_view("," QUORATE_SHIPPED_PLUGINS ",").find("," + name + ",") != name.npos;
    for (auto& [key, value] : choice.request.options) {
      const std::string dotted = std::string(".").append(key, 0, key.size() - (key.ends_with("[]") ? 2 : 0));
      const bool is_marked = std::ranges::any_of(
          secrets, [&](const std::string& secret) { return dotted.ends_with("." + secret); });
      if (!is_marked && (is_shipped || !secrets.empty() || choice.non_text_options.contains(key))) continue;
      key = dotted.substr(1);
      value = "(hidden)";
    }
  };
  hide(config.storage);
  std::ranges::for_each(config.transports, hide);
  std::ranges::for_each(config.auth, hide);
  return config;
}

Status Plugins::create_again(const PluginsConfig& config, std::string_view name,
                             const std::vector<std::pair<std::string, std::string>>& options,
                             Ref<plugin::Object>* out) {
  for (size_t i = 0; i < loaded_auth_.size(); ++i) {
    PluginRequest request = config.auth[i].request;
    if (request.name != name || loaded_auth_[i] == nullptr) continue;
    request.options = options;
    request.config_folder.clear();
    request.host = services(full_plugin_name(request.kind, request.name), &request);
    void* made = nullptr;
    return loader_.create(*loaded_auth_[i], request, nullptr, &made, out->out());
  }
  return Status(plugin::Code::kNotFound);
}

Status Plugins::make_engine(const PluginChoice& choice, Ref<plugin::Engine>* out, uint64_t* capabilities) {
  const LoadedPlugin* loaded = nullptr;
  if (Status s = load_one(choice, &loaded); !s.ok()) return s;
  *capabilities = loaded->info.capabilities;
  return create_engine(choice, *loaded, out);
}

Status Plugins::create_engine(const PluginChoice& choice, const LoadedPlugin& loaded,
                              Ref<plugin::Engine>* out) {
  Ref<plugin::Engine> engine;
  if (Status s = create_one(choice, loaded, &engine); !s.ok()) return s;
  *out = guard_engine(std::move(engine), full_plugin_name(choice.request.kind, choice.request.name),
                      storage_timeout_ns_, log_);
  return {};
}

Status Plugins::load_one(const PluginChoice& choice, const LoadedPlugin** out) {
  size_t wrong = choice.option_where.size();
  if (const Status s = loader_.load(choice.request, out, &wrong); !s.ok())
    return named(wrong < choice.option_where.size() ? choice.option_where[wrong] : choice.where,
                 Status(s.code(), s.text() + advice_on(s, choice.request)));
  const LoadedPlugin& loaded = **out;
  log_->write(LogLevel::kInfo, kMainCaller, "loaded plugin",
              json_fields({{"plugin", full_plugin_name(choice.request.kind, choice.request.name)},
                           {"version", loaded.info.version},
                           {"path", loaded.path}}));
  return {};
}

template <typename T>
Status Plugins::create_one(const PluginChoice& choice, const LoadedPlugin& loaded, Ref<T>* out) {
  PluginRequest request = choice.request;
  request.host = services(full_plugin_name(request.kind, request.name), &request);
  void* made = nullptr;
  plugin::Object* object = nullptr;
  Status status = loader_.create(loaded, request, T::kId, &made, &object);
  if (status.ok()) *out = Ref<T>::adopt(static_cast<T*>(made));
  return named(choice.where, status);
}

}  // namespace quorate::host
