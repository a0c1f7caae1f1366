// The program: understands what it was asked for, and exits by its outcome. 0: done, or ended by SIGTERM; 1:
// an error; 2: the command line cannot be understood.
#include <fcntl.h>
#include <gnu/libc-version.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <exception>
#include <new>
#include <string>
#include <system_error>
#include <vector>

#include "console/embed/files.h"
#include "host/commands/main_check.h"
#include "host/commands/main_migrate.h"
#include "host/commands/main_output.h"
#include "host/commands/main_run.h"
#include "host/commands/main_signals.h"
#include "host/commands/plugin_settings.h"
#include "host/commands/service_user.h"
#include "host/commands/startup_errors.h"
#include "host/config/config_auth.h"
#include "host/config/config_tls.h"
#include "host/config/source_flags.h"
#include "host/loader/guarded_engine.h"
#include "host/loader/loader_seal.h"
#include "host/log/crash_report.h"
#include "host/net/descriptors.h"
#include "host/proxy/gateway.h"

namespace quorate::host {
namespace {

using plugin::LogLevel;
using plugin::Status;

constexpr char kCaller[] = "host/main";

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
  if (arguments.size() < 2 || arguments[0] != "seal") return false;
  for (size_t i = 1; i < arguments.size() && status->ok(); ++i) *status = seal_plugin(arguments[i]);
  return true;
}

int run_plugin_command(const std::vector<std::string>& arguments) {
  const std::string usage =
      "usage: quorate plugin inspect FILE, quorate plugin seal FILE..., or quorate plugin list [FLAG...]";
  if (asks_for_help(arguments)) return write_out(usage + "\n") ? 0 : 1;
  Status status;
  std::string out;
  const bool understood = plugin_command(arguments, &status, &out);
  if (!understood) status = Status(plugin::Code::kInvalid, usage);
  if (status.ok()) return write_out(out) ? 0 : 1;
  std::unique_ptr<LogSink> log;
  LogOptions options;
  options.format = LogFormat::kConsole;
  if (LogSink::open(options, &log).ok()) log->write(LogLevel::kError, kCaller, status.text(), "");
  return understood ? 1 : 2;
}

// The log as configured, or, when that cannot be had, stderr.
std::unique_ptr<LogSink> open_log(const LogOptions& options, FlagError* error) {
  std::unique_ptr<LogSink> log;
  Status status = LogSink::open(options, &log);
  if (status.ok()) return log;
  if (error->ok()) *error = {1, "--log-outputs: " + std::string(status.text()), {}};
  LogOptions plain = options;
  plain.outputs = {"stderr"};
  status = LogSink::open(plain, &log);
  return log;
}

// How the start ended before it began.
int fail(const FlagError& error, const Config& config, LogSink* log) {
  if (error.exit_code == 2) {
    std::string text = "quorate: " + error.message + "\n" + usage_text();
    return write_error(text), 2;
  }
  if (error.fields.empty())
    log->write(LogLevel::kFatal, kCaller, "failed to verify flags",
               json_fields({{"error", with_cure(config.values.with_place(error.message))}}));
  else
    log->write(LogLevel::kFatal, kCaller, error.message, json_fields(error.fields));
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

// Starts a node, or, with an engine's name, moves the data of one there. `lists_plugins`: it only prints
// the names of the plugins that the start would load.
int start(const std::vector<std::string>& arguments, const std::string& migrate_to = {},
          bool lists_plugins = false) {
  static auto* const config = new Config;  // for the life of the process, as plugins are
  static auto* const plugins = new PluginsConfig;
  Action action = Action::kRun;
  const Environment environment = process_environment();
  config->container.emplace(environment);
  FlagError error = read_config(arguments, environment, config, &action);
  config->check_only = config->check_only || lists_plugins;
  block_signals();
  if (error.exit_code == 2) return fail(error, *config, nullptr);
  if (action == Action::kHelp) return write_out(help_text()) ? 0 : 1;
  if (action == Action::kVersion) return print_version();
  // Before the log is opened: that creates files and starts threads.
  if (error.ok() && !config->check_only && migrate_to.empty())
    create_files_as_data_owner(config->node, &config->notices);
  LogOptions log_options = config->log;
  if (config->check_only) {  // leaves nothing behind, not even a log file
    Status places = check_places(log_options);
    if (error.ok() && !places.ok()) error = {1, "--log-outputs: " + std::string(places.text()), {}};
    log_options.outputs = {"stderr"};
    log_options.rotate = false;
  }
  std::unique_ptr<LogSink> log = open_log(log_options, &error);
  if (!log) return 1;
  report_crashes(log_options);
  // Whose data is moved has a name already.
  if (error.ok() && migrate_to.empty() && config->node.name == "default")
    config->notices.push_back(
        {Notice::Level::kWarn, "the member has the default name; set a unique one with --name", {}});
  for (const Notice& notice : config->notices) {
    LogLevel level = notice.level == Notice::Level::kWarn ? LogLevel::kWarn : LogLevel::kInfo;
    log->write(level, kCaller, notice.message, json_fields(notice.fields));
  }
  if (!error.ok()) return fail(error, *config, log.get());
  if (access("/proc/self/exe", F_OK) != 0)
    return fail({1, "/proc is not mounted, and plugins are loaded through it; mount it", {}}, *config,
                log.get());
  if (config->values.boolean("enable-console") && console::files().empty())
    return fail({1, std::string("--enable-console: ") + console::kNotBuilt, {}}, *config, log.get());
  Status status = find_plugins(config->plugins_file, config->node.data_directory, plugins);
  if (!status.ok())
    return fail({1,
                 "cannot read the plugin configuration",
                 {{"error", with_cure(config->values.with_place(status.text()))}}},
                *config, log.get());
  if (!plugins->shared.empty())
    log->write(LogLevel::kInfo, kCaller,
               "another user can change the plugin configuration, so it may load only installed plugins",
               json_fields({{"reason", plugins->shared}}));
  if (!plugins->ignored.empty())
    log->write(LogLevel::kWarn, kCaller,
               "a plugin configuration is ignored; to use it, name it with --plugins or QUORATE_PLUGINS",
               json_fields({{"file", plugins->ignored}, {"used", plugins->source}}));
  status = read_standby_flags(config);
  if (!status.ok()) return fail({1, status.text(), {}}, *config, log.get());
  add_tls_options(*config, plugins);
  add_jwt_options(*config, plugins);
  if (lists_plugins) return print_plugins(*plugins);
  for (const std::string& problem : unworkable_settings(*plugins, config->memory_bytes)) {
    if (config->check_only)
      return fail({1, "invalid configuration", {{"error", problem}}}, *config, log.get());
    log->write(plugin::LogLevel::kWarn, kCaller, problem, "{}");
  }
  if (!config->check_only && migrate_to.empty()) {
    add_open_files_option(raise_open_file_limit(), config->memory_bytes, &plugins->storage.request);
    log->write(plugin::LogLevel::kInfo, kCaller, "starting quorate",
               json_fields({{"version", QUORATE_VERSION}, {"git-sha", QUORATE_GIT_SHA}}));
  }
  LogSink* lasting = log.release();  // plugins' threads may write to it until the very end
  int code = config->check_only   ? check_config(*config, *plugins, lasting)
             : migrate_to.empty() ? run_node(*config, *plugins, lasting)
                                  : migrate_data(*config, *plugins, migrate_to, lasting);
  lasting->flush(500);
  return code;
}

int migrate(std::vector<std::string> arguments) {
  const std::string usage =
      "usage: quorate migrate --to ENGINE [--data-dir DIR] [--wal-dir DIR] [--plugins FILE]\n";
  std::string to;
  if (take_engine(&arguments, &to)) return start(arguments, to);
  if (asks_for_help(arguments)) return write_out(usage) ? 0 : 1;
  write_error(usage);
  return 2;
}

}  // namespace
}  // namespace quorate::host

// Threads are started and memory is taken in many places, by libraries too, and there is no going on without.
[[noreturn]] void end_for_want() {
  try {
    if (std::current_exception()) std::rethrow_exception(std::current_exception());
  } catch (const std::system_error& error) {
    if (error.code() == std::errc::resource_unavailable_try_again) {
      quorate::host::write_error(
          "quorate: a thread could not be started: out of memory or processes; raise the limit "
          "(ulimit -u, TasksMax=, or the container's)\n");
      _exit(1);
    }
  } catch (const std::bad_alloc&) {
    quorate::host::write_error(
        "quorate: out of memory; raise the limit (ulimit -v), or lower --cache-bytes\n");
    _exit(1);
  } catch (...) {
  }
  quorate::host::exit_if_in_storage_call();
  __gnu_cxx::__verbose_terminate_handler();
  std::abort();
}

// A descriptor below 3 that is closed would be given to the next file, and the log would be written into
// that.
void open_standard_descriptors() {
  for (int fd = 0; fd <= 2; ++fd) {
    if (fcntl(fd, F_GETFD) == -1 && errno == EBADF) (void)!open("/dev/null", O_RDWR);
  }
}

int main(int argc, char** argv) {
  std::set_terminate(end_for_want);
  open_standard_descriptors();
  std::vector<std::string> arguments(argv + (argc > 0 ? 1 : 0), argv + argc);
  quorate::host::ignore_signals();
  const std::string command =
      quorate::host::take_command(&arguments, {"plugin", "migrate", "gateway", "grpc-proxy"});
  if (command == "grpc-proxy") {
    quorate::host::write_error(
        "quorate: there is no gRPC proxy; connect to the members, or use `quorate gateway start` as a TCP "
        "proxy\n");
    return 2;
  }
  if (command == "plugin" && !arguments.empty() && arguments[0] == "list")
    return quorate::host::start({arguments.begin() + 1, arguments.end()}, {}, /*lists_plugins=*/true);
  if (command == "plugin") return quorate::host::run_plugin_command(arguments);
  if (command == "migrate") return quorate::host::migrate(arguments);
  if (command == "gateway") return quorate::host::run_gateway(arguments);
  return quorate::host::start(arguments);
}
