#include "libs/offline/session.h"

#include "libs/io/base/sha256.h"
#include "libs/process/notify.h"

namespace quorate::host {
namespace {

LoopOptions offline_loop_options() {
  LoopOptions loop;
  loop.stall_ns = 0;  // it stands still while data is copied
  return loop;
}

}  // namespace

plugin::Status load_engine(PluginFactory* loaded, const PluginsConfig& plugins, const std::string& name,
                           EngineChoice* out, const char* flag) {
  PluginChoice choice;
  choice.request.name = name;
  choice.where = "the engine '" + name + "'";
  const bool is_configured = plugins.storage.request.name == name;
  if (is_configured) choice = plugins.storage;
  out->options = choice.request.options;
  const plugin::Status status = loaded->make_engine(choice, &out->engine, &out->capabilities);
  if (is_configured || status.code() != plugin::Code::kNotFound) return status;
  return {status.code(), status.text() + ("; if the engine needs a `path`, give " + std::string(flag) +
                                          " a plugins.toml that has it")};
}

OfflineSession::OfflineSession(LogSink* log)
    : executor_(offline_loop_options()),
      runtime_{&executor_, &machine().files, &machine().random, lasting(log->named("core")),
               extend_systemd_timeout} {}

MigrateEnvironment OfflineSession::for_stopped_member(PluginFactory* loaded, const PluginsConfig& plugins) {
  const auto load = [loaded, &plugins](const std::string& name, EngineChoice* out) {
    return load_engine(loaded, plugins, name, out);
  };
  return {runtime_, [this] { executor_.turn(true); }, load};
}

RestoreEnvironment OfflineSession::for_restore(const EngineChoice& engine) {
  RestoreEnvironment environment;
  environment.runtime = runtime_;
  environment.turn = [this] { executor_.turn(true); };
  environment.new_sha256 = new_sha256;
  environment.engine = engine;
  return environment;
}

}  // namespace quorate::host
