#include "libs/loader/plugin_factory.h"

#include <cstring>
#include <filesystem>

#include "libs/io/address/host_names.h"
#include "libs/io/base/machine.h"
#include "libs/loader/config_services.h"
#include "libs/loader/guarded_engine.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;

namespace {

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

Status named(const std::string& where, const Status& status) {
  return status.ok() ? status : Status(status.code(), where + ": " + status.text());
}

PluginFactory::PluginFactory(LogSink* log, uint64_t storage_timeout_ns, plugin::Offload* auth_offload)
    : log_(log),
      storage_timeout_ns_(storage_timeout_ns),
      auth_offload_(auth_offload),
      loader_(services("host/plugins")) {}

plugin::HostServices* PluginFactory::services(const std::string& name, const PluginRequest* request) {
  static auto* const names = new SystemHostNames;
  Machine& m = machine();
  const auto made = plugin::make<Services>(&m.files, &m.clock, &m.random, log_->named(name));
  if (request != nullptr) made->set_config_folder(request->config_folder);
  if (request != nullptr && request->kind == plugin::Kind::kAuth) made->offer_to_auth(auth_offload_, names);
  services_.try_emplace(name, made.get());
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDelete): lasting() keeps a reference
  return lasting(made);
}

Status PluginFactory::make_engine(const PluginChoice& choice, Ref<plugin::Engine>* out,
                                  uint64_t* capabilities) {
  const LoadedPlugin* loaded = nullptr;
  if (Status s = load(choice, &loaded); !s.ok()) return s;
  *capabilities = loaded->info.capabilities;
  return create_engine(choice, *loaded, out);
}

Status PluginFactory::create_engine(const PluginChoice& choice, const LoadedPlugin& loaded,
                                    Ref<plugin::Engine>* out) {
  Ref<plugin::Engine> engine;
  if (Status s = create(choice, loaded, &engine); !s.ok()) return s;
  *out = guard_engine(std::move(engine), full_plugin_name(choice.request.kind, choice.request.name),
                      storage_timeout_ns_, log_);
  return {};
}

Status PluginFactory::load(const PluginChoice& choice, const LoadedPlugin** out) {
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

Status PluginFactory::create(PluginRequest request, const LoadedPlugin& loaded, const char* id, void** made,
                             plugin::Object** root) {
  request.host = services(full_plugin_name(request.kind, request.name), &request);
  return loader_.create(loaded, request, id, made, root);
}

std::set<std::string> PluginFactory::secrets_of(const std::string& full_name) const {
  return services_.at(full_name)->secrets();
}

}  // namespace quorate::host
