#include "host/commands/offline.h"

#include "host/commands/data_folders.h"
#include "host/commands/main_plugins.h"
#include "host/commands/restore.h"
#include "host/commands/service_user.h"

namespace quorate::host {

using plugin::Status;

Status restore_offline(const std::vector<std::string>& flags, const RestoreOptions& options,
                       const decltype(RestoreEnvironment::progress)& progress, std::string* data_directory) {
  Config config;
  Action action = Action::kRun;
  if (const FlagError error = read_config(flags, {}, &config, &action); !error.ok())
    return {plugin::Code::kInvalid, error.message};
  *data_directory = config.node.data_directory;
  create_files_as_data_owner(config.node, &config.notices);
  PluginsConfig plugins;
  std::unique_ptr<LogSink> opened;
  Status status = check_folders(config);
  if (status.ok()) status = check_bootstrap(config, {.timeout_ms = 0});
  if (status.ok()) status = find_plugins(config.plugins_file, config.node.data_directory, &plugins);
  if (status.ok())
    status = LogSink::open({.level = plugin::LogLevel::kWarn, .format = LogFormat::kConsole}, &opened);
  if (!status.ok()) return status;

  // Plugins stay loaded, and their threads may log, until the process ends.
  static LogSink* const log = opened.release();
  static auto* const loaded = new Plugins(log, 0, nullptr);
  EngineChoice engine;
  engine.options = plugins.storage.request.options;
  config.node.engine_name = plugins.storage.request.name;
  status = loaded->make_engine(plugins.storage, &engine.engine, &engine.capabilities);
  if (status.ok()) status = restore_snapshot(config.node, engine, options, log, progress);
  log->flush(500);
  return status;
}

}  // namespace quorate::host
