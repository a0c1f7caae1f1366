// Runs the core on a member's data without a server: for a migration, restore, import, save or
// defragmentation. The caller's thread runs the loop.
#pragma once

#include "libs/io/base/machine.h"
#include "libs/io/loop/loop.h"
#include "libs/settings/plugins_toml.h"
#include "quorate/backup.h"
#include "quorate/migrate.h"

namespace quorate::host {

// With the options of plugins.toml if that names this engine, and otherwise with none. `flag`
// gives that file, for errors.
plugin::Status load_engine(PluginFactory* loaded, const PluginsConfig& plugins, const std::string& name,
                           EngineChoice* out, const char* flag = "--plugins");

// [serial]
class OfflineSession {
 public:
  // `log` lives as long as the process.
  explicit OfflineSession(LogSink* log);
  // Waits for the work of the worker threads.
  ~OfflineSession() { executor_.finish_lanes(); }

  // Each result is valid as long as the session and the arguments.
  MigrateEnvironment for_stopped_member(PluginFactory* loaded, const PluginsConfig& plugins);
  RestoreEnvironment for_restore(const EngineChoice& engine);

 private:
  AsioExecutor executor_;
  const Runtime runtime_;
};

}  // namespace quorate::host
