#include "host/commands/main_check.h"

#include <netinet/in.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "host/commands/data_folders.h"
#include "host/commands/limits_file.h"
#include "host/commands/main_output.h"
#include "host/commands/main_plugins.h"
#include "host/commands/main_tls.h"
#include "host/commands/restore.h"
#include "host/commands/source_dialer.h"
#include "host/commands/startup_errors.h"
#include "host/config/config_discovery.h"
#include "host/net/address.h"
#include "runtime/posix_files.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/state/members_record.h"
#include "server/state/membership.h"

namespace quorate::host {

using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;

// A member is made with its log: a folder without one may be left of a start that did not get so far.
bool is_initialized(const Config& config) {
  const NodeOptions& node = config.node;
  const std::string wal = server::DataDir::wal_of(machine().files, node.data_directory, node.wal_directory);
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(wal, ignored)) {
    if (entry.path().extension() == ".wal") return true;
  }
  // etcd's data, which the start imports.
  struct stat info {};
  return stat((node.data_directory + "/member/snap").c_str(), &info) == 0;
}

namespace {

// Where there is none yet, it must be possible to make one: /proc says so only when it is tried.
Status check_writable(const char* flag, const std::string& path) {
  std::string there = path, missing;
  while (access(there.c_str(), F_OK) != 0 && there.size() > 1) {
    missing = there;
    there = there.find_last_of('/') == 0 ? "/" : there.substr(0, there.rfind('/'));
  }
  const bool usable = missing.empty() ? access(there.c_str(), W_OK | X_OK) == 0
                                      : mkdir(missing.c_str(), 0700) == 0 && rmdir(missing.c_str()) == 0;
  if (usable) return {};
  return folder_error(flag, path, errno);
}

// Whether this machine has the address, or the folder of the socket. The port may be taken: by the node whose
// next configuration this is.
Status check_listening(const char* flag, const std::vector<Url>& urls) {
  for (const Url& url : urls) {
    std::vector<SocketAddress> addresses;
    if (Status s = resolve(url.address(), true, &addresses); !s.ok()) return s;
    int error = 0;
    for (SocketAddress& address : addresses) {
      const std::string folder = url.path.substr(0, url.path.rfind('/') + 1);
      if (address.is_unix()) {
        error = access(folder.empty() ? "." : folder.c_str(), W_OK | X_OK) == 0 ? 0 : errno;
        break;
      }
      // At the same place in both families.
      reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = 0;
      const int fd = socket(address.family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
      error = fd >= 0 && bind(fd, address.raw(), address.size) == 0 ? 0 : errno;
      if (fd >= 0) close(fd);
      if (error == 0) break;
    }
    if (error != 0)
      return Status(plugin::Code::kIo,
                    std::string(flag) + ": listen " + url.address() + ": bind: " + std::strerror(error));
  }
  return {};
}

// The start says the same, in more words.
Status check_engine(const std::string& data, const std::string& engine) {
  std::string other;
  std::error_code ignored;
  for (const auto& entry :
       std::filesystem::directory_iterator(server::DataDir::member_of(machine().files, data), ignored)) {
    const std::string name = entry.path().filename();
    if (!server::DataDir::is_engine(name)) continue;
    if (server::DataDir::engine_of(name) == engine) return {};
    other = server::DataDir::engine_of(name);
  }
  if (other.empty()) return {};
  return Status(plugin::Code::kIncompatible,
                "the data directory " + data + " was written by the engine '" + other +
                    "', but this node would use '" + engine +
                    "'; name the first in plugins.toml, or run `quorate migrate --to " + engine + "`");
}

// The start refuses a member's data without its log, and says more.
Status check_audit_log(const std::string& path) {
  LogOptions options;
  options.outputs = {path};
  const Status status = path.empty() ? Status() : check_places(options);
  return status.ok() ? Status() : Status(status.code(), std::string("--audit-log: ") + status.text());
}

Status check_log(const Config& config) {
  const NodeOptions& node = config.node;
  if (is_initialized(config)) return {};
  const auto clock = plugin::make<SystemClock>();
  const auto files = plugin::make<PosixFiles>(clock.get());
  server::LogNote known;
  const std::string member = server::DataDir::member_of(*files, node.data_directory) + "/";
  if (!server::read_note(*files, member + std::string(server::kIdentity), &known).ok()) return {};
  if (known.log_directory == node.wal_directory) {
    server::Membership members;  // the others have what was in it
    if (server::decode_members(known.members, &members) && members.members().size() > 1) return {};
    return Status(plugin::Code::kCorruption,
                  "--data-dir: " + node.data_directory +
                      " belongs to a member whose write-ahead log is gone" +
                      (node.wal_directory.empty() ? "" : " from " + node.wal_directory) +
                      "; mount or restore the log. If it is lost, keep the directory: `quoratectl snapshot "
                      "save --data-dir DIR --salvage FILE` saves the engine's data");
  }
  return Status(plugin::Code::kCorruption,
                "--wal-dir: the log of the member in " + node.data_directory + " is " +
                    (known.log_directory.empty() ? "inside that directory; remove the flag"
                                                 : "in " + known.log_directory + "; set the flag to that"));
}

}  // namespace

Status prepare_new_member(Config* config, LogSink* log) {
  // A member that has lost its log still knows the others.
  const std::string member = server::DataDir::member_of(machine().files, config->node.data_directory);
  const bool has_identity = access((member + "/" + std::string(server::kIdentity)).c_str(), F_OK) == 0;
  if (!config->node.standby.urls.empty() && !has_identity && !config->node.join_existing &&
      config->values.text("restore-from").empty()) {
    return {plugin::Code::kInvalid,
            "--standby-of: a new standby starts from a snapshot of its source; save one with `quoratectl "
            "snapshot save`, and give every member --restore-from with that file"};
  }
  if (needs_discovery(*config)) {
    if (has_identity) return {};
    if (Status s = discover_members(config, log); !s.ok()) return s;
  }
  Config effective = *config;
  if (!config->values.text("restore-from").empty()) effective.node.join_existing = false;
  return check_bootstrap(effective, {.log = log});
}

int check_config(Config config, const PluginsConfig& plugins, LogSink* log) {
  Status status = check_folders(config);
  if (status.ok() && !is_initialized(config)) status = prepare_new_member(&config, log);
  if (status.ok()) status = check_writable("--data-dir", config.node.data_directory);
  if (status.ok() && !config.node.wal_directory.empty())
    status = check_writable("--wal-dir", config.node.wal_directory);
  if (status.ok()) status = check_listening("--listen-client-urls", config.listen_client);
  if (status.ok()) status = check_listening("--listen-client-http-urls", config.listen_client_http);
  if (status.ok()) status = check_listening("--listen-metrics-urls", config.listen_metrics);
  if (status.ok()) status = check_listening("--listen-peer-urls", config.listen_peer);
  if (status.ok()) status = check_log(config);
  if (status.ok()) status = check_audit_log(config.values.text("audit-log"));
  if (status.ok()) status = LimitsFile(log).open(config.values.text("limits-file"));
  if (status.ok()) status = check_engine(config.node.data_directory, plugins.storage.request.name);
  Plugins loaded(log);
  if (status.ok()) status = loaded.load(plugins);
  Ref<plugin::Engine> engine;
  std::vector<Ref<plugin::Transport>> transports;
  if (status.ok()) status = loaded.create(plugins, &engine, &transports);  // touches nothing
  if (status.ok()) status = SecureChannel().open(loaded, config, true);
  if (status.ok()) status = HostSourceDialer().open(config, plugins, &loaded, transports, true);
  if (status.ok()) {
    const PluginRequest& storage = plugins.storage.request;
    status = prepare_data(config, storage.name, {engine, loaded.engine_capabilities(), storage.options}, log);
  }
  if (!status.ok()) {
    log->write(LogLevel::kFatal, "host/main", "invalid configuration",
               json_fields({{"error", with_cure(config.values.with_place(status.text()))}}));
    return 1;
  }
  std::string text = describe(config) + "\n" + describe(plugins);
  return write_out(text) ? 0 : 1;
}

}  // namespace quorate::host
