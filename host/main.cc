// The program: understands what it was asked for, and exits by its outcome. 0: done, or ended by SIGTERM; 1:
// an error; 2: the command line cannot be understood.
#include <gnu/libc-version.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <vector>

#include "host/member.h"
#include "host/migrate.h"
#include "host/plugins/installed.h"
#include "host/process/setup.h"
#include "host/start.h"
#include "libs/io/base/descriptors.h"
#include "libs/loader/loader_seal.h"
#include "libs/process/output.h"
#include "libs/process/service_user.h"
#include "libs/process/signals.h"
#include "libs/proxy/gateway.h"
#include "libs/settings/plugin_settings.h"

namespace quorate::host {
namespace {

using plugin::LogLevel;
using plugin::Status;

#ifndef QUORATE_VERSION
#error "the version comes from CMake"
#endif

int print_version() {
  const std::string own = "quorate " QUORATE_VERSION "\n";
  const std::string etcd = std::string("etcd Version: ") + kEtcdVersion + "\nGit SHA: " QUORATE_GIT_SHA "\n";
  // Scripts that run `etcd --version` read the first line.
  const bool is_named_etcd = std::string_view(program_invocation_short_name).starts_with("etcd");
  const std::string text = (is_named_etcd ? etcd + own : own + etcd) + "Compiler: " __VERSION__ ", glibc " +
                           gnu_get_libc_version() + "\n";
  return write_out(text) ? 0 : 1;
}

// What `quorate plugin` is for. False: not asked for in this way.
bool plugin_command(const std::vector<std::string>& arguments, Status* status, std::string* out) {
  if (arguments.size() == 2 && arguments[0] == "inspect") {
    DescriptorInfo info;
    std::string sha256;
    *status = inspect_plugin(arguments[1], &info, &sha256);
    if (status->ok()) *out = describe_plugin(info, sha256);
    return true;
  }
  if (arguments == std::vector<std::string>{"list", "--all"}) {
    *status = list_installed_plugins(default_plugin_folders(), out);
    return true;
  }
  if (arguments.size() < 2 || arguments[0] != "seal") return false;
  for (size_t i = 1; i < arguments.size() && status->ok(); ++i) *status = seal_plugin(arguments[i]);
  return true;
}

int run_plugin_command(const std::vector<std::string>& arguments) {
  const std::string usage =
      "usage: quorate plugin inspect FILE, quorate plugin seal FILE..., quorate plugin list [FLAG...], or "
      "quorate plugin list --all";
  if (asks_for_help(arguments)) return write_out(usage + "\n") ? 0 : 1;
  Status status;
  std::string out;
  const bool understood = plugin_command(arguments, &status, &out);
  if (!understood) status = Status(plugin::Code::kInvalid, usage);
  if (!write_out(out)) return 1;
  if (status.ok()) return 0;
  std::unique_ptr<LogSink> log;
  LogOptions options;
  options.format = LogFormat::kConsole;
  if (LogSink::open(options, &log).ok()) log->write(LogLevel::kError, kMainCaller, status.text(), "");
  return understood ? 1 : 2;
}

// How the start ended before it began.
int fail(const FlagError& error, const Config& config, LogSink* log) {
  if (error.exit_code == 2) {
    std::string text = "quorate: " + error.message + "\n" + usage_text();
    return write_error(text), 2;
  }
  if (error.fields.empty())
    log->write(LogLevel::kFatal, kMainCaller, "failed to verify flags", error_fields(config, error.message));
  else
    log->write(LogLevel::kFatal, kMainCaller, error.message, json_fields(error.fields));
  return 1;
}

int print_plugins(const PluginsConfig& plugins) {
  std::string text;
  const auto add = [&](const PluginChoice& choice) {
    text += full_plugin_name(choice.request.kind, choice.request.name) + "\n";
  };
  add(plugins.storage);
  std::ranges::for_each(plugins.transports, add);
  std::ranges::for_each(plugins.auth, add);
  return write_out(text) ? 0 : 1;
}

// What to do with a member's flags. By default: serve, or obey --check-config.
struct Purpose {
  MigrateFlags migrate{};
  bool lists_plugins = false;  // that a start would load
};

int run(const Purpose& purpose, Config& config, LogSink* log) {
  static auto* const plugins = new PluginsConfig;
  if (const FlagError error = choose_plugins(&config, log, plugins); !error.ok())
    return fail(error, config, log);
  if (purpose.lists_plugins) return print_plugins(*plugins);
  for (const std::string& problem : unworkable_settings(*plugins, config.memory_bytes)) {
    if (config.check_only) return fail({1, "invalid configuration", {{"error", problem}}}, config, log);
    log->write(LogLevel::kWarn, kMainCaller, problem, "{}");
  }
  if (config.check_only) return check_config(config, *plugins, log);
  if (!purpose.migrate.to.empty()) return migrate_data(config, *plugins, purpose.migrate, log);
  add_open_files_option(raise_open_file_limit(), config.memory_bytes, &plugins->storage.request);
  log->write(LogLevel::kInfo, kMainCaller, "starting quorate",
             json_fields({{"version", QUORATE_VERSION}, {"git-sha", QUORATE_GIT_SHA}}));
  return run_member(config, *plugins, log);
}

void speak_plainly_in_a_terminal(Config* config) {
  if (isatty(STDERR_FILENO) == 0 || config->has_log_format || config->log.outputs.size() != 1) return;
  if (config->log.outputs[0] != "default" && config->log.outputs[0] != "stderr") return;
  config->log.format = LogFormat::kPlain;
  if (!config->has_log_level) config->log.level = LogLevel::kWarn;
}

int run_with_flags(const std::vector<std::string>& arguments, const Purpose& purpose = {}) {
  static auto* const config = new Config;  // for the life of the process, as plugins are
  Action action = Action::kRun;
  const Environment environment = process_environment();
  config->container.emplace(environment);
  config->will_serve = purpose.migrate.to.empty();
  FlagError error = read_config(arguments, environment, config, &action);
  config->check_only = config->check_only || purpose.lists_plugins;
  block_signals();
  if (error.exit_code == 2) return fail(error, *config, nullptr);
  if (action == Action::kHelp) return write_out(help_text()) ? 0 : 1;
  if (action == Action::kVersion) return print_version();
  if (!config->will_serve) speak_plainly_in_a_terminal(config);
  // Before the log is opened: that creates files and starts threads.
  if (error.ok() && !config->check_only && config->will_serve)
    create_files_as_data_owner(config->node, &config->notices);
  static LogSink* const log = open_log(*config, &error).release();  // plugins' threads use it until the end
  if (log == nullptr) return 1;
  const int code = error.ok() ? run(purpose, *config, log) : fail(error, *config, log);
  log->flush(500);
  return code;
}

int migrate(std::vector<std::string> arguments) {
  const std::string usage =
      "usage: quorate migrate --to ENGINE [--data-dir DIR] [--wal-dir DIR] [--plugins FILE] "
      "[--from-plugins FILE]\n";
  MigrateFlags flags;
  if (take_migrate_flags(&arguments, &flags)) return run_with_flags(arguments, {.migrate = flags});
  if (asks_for_help(arguments)) return write_out(usage) ? 0 : 1;
  write_error(usage);
  return 2;
}

int run_command(std::vector<std::string> arguments) {
  const std::string command = take_command(&arguments, {"plugin", "migrate", "gateway", "grpc-proxy"});
  if (command == "grpc-proxy") {
    write_error(
        "quorate: there is no gRPC proxy; connect to the members, or use `quorate gateway start` as a TCP "
        "proxy\n");
    return 2;
  }
  if (command == "plugin" && !arguments.empty() && arguments[0] == "list" &&
      std::ranges::count(arguments, "--all") == 0)
    return run_with_flags({arguments.begin() + 1, arguments.end()}, {.lists_plugins = true});
  if (command == "plugin") return run_plugin_command(arguments);
  if (command == "migrate") return migrate(arguments);
  if (command == "gateway") return run_gateway(arguments);
  return run_with_flags(arguments);
}

}  // namespace
}  // namespace quorate::host

int main(int argc, char** argv) {
  quorate::host::set_up_process();
  return quorate::host::run_command({argv + (argc > 0 ? 1 : 0), argv + argc});
}
