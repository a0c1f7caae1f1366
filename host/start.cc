#include "host/start.h"

#include <unistd.h>

#include <algorithm>

#include "console/embed/files.h"
#include "libs/io/log/crash_report.h"
#include "libs/offline/restore.h"
#include "libs/process/data_folders.h"
#include "libs/process/output.h"
#include "libs/process/startup_errors.h"
#include "libs/settings/config_auth.h"
#include "libs/settings/config_discovery.h"
#include "libs/settings/config_tls.h"
#include "libs/settings/source_flags.h"
#include "quorate/offline.h"

namespace quorate::host {
namespace {

using plugin::LogLevel;
using plugin::Status;

// Completes *config from DNS if --discovery-srv asks for that. A restore always forms a new cluster.
Status prepare_new_member(Config* config, bool has_identity, LogSink* log) {
  if (!config->node.standby.urls.empty() && !has_identity && !config->node.join_existing &&
      config->restore_from.empty()) {
    return {plugin::Code::kInvalid,
            "--standby-of: a new standby starts from a snapshot of its source; save one with `quoratectl "
            "snapshot save`, and give every member --restore-from with that file"};
  }
  if (!has_identity && !config->node.join_existing && config->restore_from.empty()) {
    if (Status s = check_new_cluster(*config); !s.ok()) return s;
  }
  if (needs_discovery(*config)) {
    if (has_identity) return {};  // it has lost its log, and still knows the others
    if (Status s = discover_members(config, log); !s.ok()) return s;
  }
  Config effective = *config;
  if (!config->restore_from.empty()) effective.node.join_existing = false;
  // A cluster's only founder that has lost its log needs no list: it knows the members that were added since.
  if (has_identity && config->initial_cluster.size() == 1) effective.node.join_existing = false;
  return check_bootstrap(effective, {.log = log});
}

Status prepare_folders(Prepared* parts) {
  Config& config = parts->config;
  const DirectoryInfo directory = inspect_directory(machine().files, config.node);
  parts->is_new = !directory.is_initialized;
  if (parts->is_new) {
    parts->has_discovered = needs_discovery(config);
    if (Status s = prepare_new_member(&config, directory.has_identity, parts->log); !s.ok()) return s;
  }
  if (Status s = make_folders(config); !s.ok() || config.check_only) return s;
  parts->log->write(LogLevel::kInfo, kMainCaller,
                    parts->is_new ? "initializing a new member" : "opening the data directory",
                    json_fields({{"data-dir", config.node.data_directory}}));
  return {};
}

void warn_of_missing_protocols(const Prepared& parts) {
  const PluginsConfig& chosen = parts.plugin_config;
  const auto serves_clients = [&](std::string_view protocol) {
    for (size_t i = 0; i < parts.transports.size(); ++i) {
      const bool is_for_clients =
          std::ranges::count(chosen.transports[i].roles, plugin::ListenerRole::kClient) != 0;
      if (is_for_clients && speaks(*parts.transports[i], protocol)) return true;
    }
    return false;
  };
  if (!serves_clients(kGrpcProtocol))
    parts.log->write(LogLevel::kWarn, kMainCaller,
                     "transport-grpc does not serve clients, so etcd's clients and quoratectl cannot connect",
                     json_fields({{"file", chosen.source},
                                  {"action",
                                   "[[transport]] entries replace the default list; also list "
                                   "transport-grpc, and transport-http for JSON, metrics and probes"}}));
  if (!serves_clients(kHttpProtocol))
    parts.log->write(
        LogLevel::kWarn, kMainCaller,
        "transport-http does not serve clients, so probes, metrics, the console and the JSON and v2 "
        "APIs do not work over HTTP/1.1",
        json_fields(
            {{"file", chosen.source},
             {"action", "[[transport]] entries replace the default list; also list transport-http"}}));
}

Status load_plugins(Prepared* parts) {
  Config& config = parts->config;
  const PluginsConfig& chosen = parts->plugin_config;
  config.node.engine_name = chosen.storage.request.name;
  config.node.engine_options = chosen.storage.request.options;
  config.node.plugins_file = config.plugins_file;
  if (Status s = parts->plugins.load(chosen); !s.ok()) return s;
  if (Status s = parts->plugins.create(chosen, &parts->engine, &parts->transports); !s.ok()) return s;
  warn_of_missing_protocols(*parts);
  if (Status s = parts->channel.open(parts->plugins, config, config.check_only); !s.ok()) return s;
  return parts->source.open(config, chosen, &parts->plugins, parts->transports, config.check_only);
}

Status plan_listeners(Prepared* parts) {
  parts->listeners.emplace(parts->config, parts->plugin_config, parts->transports, parts->channel.get(),
                           parts->peer_limits);
  return parts->config.check_only ? parts->listeners->probe() : Status();
}

Status open_audit_log(Prepared* parts) {
  const std::string& path = parts->config.audit.output;
  if (path.empty() || (parts->config.check_only && awaits_new_folder(parts->config, path))) return {};
  const Status status = parts->config.check_only
                            ? check_places({.outputs = {path}})
                            : parts->audit_log.open(parts->config.audit, parts->log->named("host/audit"));
  return status.ok() ? Status() : Status(status.code(), std::string("--audit-log: ") + status.text());
}

// In place of Node::start(). Sets *verdict to what a success means.
Status predict(const Config& config, LogSink* log, std::string* verdict) {
  const NodeOptions& node = config.node;
  FileSystem& files = machine().files;
  *verdict = "The configuration is valid, and the member can start.";
  if (needs_import(files, node)) return {};  // the dry run has read etcd's files
  const DirectoryInfo directory = inspect_directory(files, node);
  const bool is_running = std::ranges::any_of(directory.lock_files, is_locked);
  if (is_running)
    *verdict = "The configuration is valid. A member is running on this data, so its log was not read.";
  const plugin::Ref<plugin::Log> core_log = log->named("core");
  const Runtime runtime{nullptr, &files, &machine().random, core_log.get()};
  if (Status s = predict_start(runtime, node, is_running); !s.ok()) return s;
  if (config.root_password.empty() && config.asks_for_logins.empty()) return {};
  if (!is_running && has_never_had_users(runtime, node))
    return {plugin::Code::kInvalid, missing_logins(config)};
  // Only the cluster knows. A warning would also reach every member that is set up right.
  if (directory.is_initialized) {
    *verdict += "\n# But if `quoratectl auth status` shows that authentication is off, unset " +
                (config.asks_for_logins.empty() ? "ETCD_ROOT_PASSWORD and ETCD_ROOT_PASSWORD_FILE"
                                                : config.asks_for_logins) +
                ", or the start may be refused.";
  }
  return {};
}

}  // namespace

std::unique_ptr<LogSink> open_log(const Config& config, FlagError* error) {
  LogOptions options = config.log;
  std::unique_ptr<LogSink> log;
  const Status status = config.check_only ? check_places(options) : LogSink::open(options, &log);
  if (error->ok() && !status.ok()) *error = {1, "--log-outputs: " + std::string(status.text()), {}};
  if (config.check_only || !status.ok()) {
    options.outputs = {"stderr"};
    options.rotate = false;
    if (!LogSink::open(options, &log).ok()) return nullptr;
  }
  report_crashes(options);
  for (const Notice& notice : config.notices) {
    const LogLevel level = notice.level == Notice::Level::kWarn ? LogLevel::kWarn : LogLevel::kInfo;
    log->write(level, kMainCaller, notice.message, json_fields(notice.fields));
  }
  if (error->ok() && config.will_serve && config.node.name == "default")
    log->write(LogLevel::kWarn, kMainCaller, "the member has the default name; set a unique one with --name",
               "{}");
  return log;
}

FlagError choose_plugins(Config* config, LogSink* log, PluginsConfig* out) {
  if (access("/proc/self/exe", F_OK) != 0)
    return {1, "/proc is not mounted, and plugins are loaded through it; mount it", {}};
  if (config->http.has_console && console::files().empty())
    return {1, std::string("--enable-console: ") + console::kNotBuilt, {}};
  if (const Status s = find_plugins(config->plugins_file, config->node.data_directory, out); !s.ok())
    return {1, "cannot read the plugin configuration", {{"error", with_cure(with_place(*config, s.text()))}}};
  if (!out->shared.empty())
    log->write(LogLevel::kInfo, kMainCaller,
               "another user can change the plugin configuration, so it may load only installed plugins",
               json_fields({{"reason", out->shared}}));
  if (!out->ignored.empty())
    log->write(LogLevel::kWarn, kMainCaller,
               "a plugin configuration is ignored; to use it, name it with --plugins or QUORATE_PLUGINS",
               json_fields({{"file", out->ignored}, {"used", out->source}}));
  if (const Status s = read_standby_flags(config); !s.ok()) return {1, s.text(), {}};
  add_tls_options(*config, out);
  add_jwt_options(*config, out);
  const auto is_only_tls = [](const Url& url) { return url.is_secure() && !url.also_plaintext; };
  const bool has_only_tls = std::ranges::all_of(config->listen_client, is_only_tls) &&
                            std::ranges::all_of(config->listen_client_http, is_only_tls);
  if (has_only_tls && requires_client_certificates(*out)) config->asks_for_logins.clear();
  return {};
}

Status prepare(Prepared* parts) {
  const Config& config = parts->config;
  if (Status s = check_client_certificates(config, parts->plugin_config); !s.ok()) return s;
  if (Status s = check_folders(config); !s.ok()) return s;
  if (Status s = parts->limits_file.open(config.limits_file); !s.ok()) return s;
  for (const auto step : {prepare_folders, load_plugins, plan_listeners, open_audit_log})
    if (Status s = step(parts); !s.ok()) return s;
  return prepare_data(
      config, {parts->engine, parts->plugins.engine_capabilities(), config.node.engine_options}, parts->log);
}

int check_config(Config& config, const PluginsConfig& plugins, LogSink* log) {
  Prepared parts{config, plugins, log};
  std::string verdict;
  Status status = prepare(&parts);
  if (status.ok()) status = predict(config, log, &verdict);
  if (!status.ok()) {
    log->write(LogLevel::kFatal, kMainCaller, "invalid configuration", error_fields(config, status.text()));
    return 1;
  }
  log->flush(500);  // in a terminal, the verdict is the last line
  const std::string values = describe(config) + "\n" + describe(parts.plugins.without_secrets(plugins)) +
                             parts.limits_file.describe();
  return write_out(values + "\n# " + verdict + "\n") ? 0 : 1;
}

std::string error_fields(const Config& config, const std::string& error) {
  return json_fields({{"error", with_cure(with_place(config, error))}});
}

}  // namespace quorate::host
