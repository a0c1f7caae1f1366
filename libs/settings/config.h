// What a node is started with: flags, environment and file, put together and checked.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "libs/io/address/address.h"
#include "libs/io/log/audit_log.h"
#include "libs/io/log/log.h"
#include "libs/settings/config_urls.h"
#include "libs/settings/container.h"
#include "libs/settings/flags_parse.h"
#include "quorate/backup.h"
#include "quorate/options.h"
#include "quorate/plugin/transport.h"

namespace quorate::host {

struct HttpSettings {
  bool has_json_api = false, has_v2_api = false, has_console = false, has_extensive_metrics = false;
  bool asks_for_certificates = false;  // of clients
  std::vector<std::string> allowed_origins, allowed_hosts;
};

struct Config {
  FlagValues values;  // only libs/settings reads flags by name
  NodeOptions node;
  std::vector<Url> listen_client;
  std::vector<Url> listen_client_http;
  std::vector<Url> listen_metrics;
  std::vector<Url> listen_peer;
  plugin::TransportLimits limits;  // of clients
  uint64_t peer_silence_ns = 0;    // --raft-read-timeout
  bool reuse_port = false;
  uint32_t io_threads = 0;
  uint32_t read_threads = 0;       // for uncached values
  uint32_t handshake_threads = 0;  // for the TLS handshakes of clients
  uint32_t bcrypt_threads = 0;
  Members initial_cluster;
  std::vector<Url> advertise_peer;
  SocketAddress
      peer_source;  // that other members are dialled from; empty without the gate SetMemberLocalAddr
  LogOptions log;
  AuditOptions audit;
  bool has_log_level = false, has_log_format = false;  // they were given
  HttpSettings http;
  std::string limits_file;
  std::string restore_from;
  std::string discovery_domain;
  std::string standby_password_file;
  uint64_t storage_timeout_ns = 0;  // 0: none
  bool makes_certificates = false;  // in the data directory, for clients or for peers
  bool eager_io_threads = false;
  std::string config_file;    // where `values` come from, if not from flags
  std::string plugins_file;   // --plugins
  bool check_only = false;    // --check-config
  bool will_serve = true;     // false: the flags only describe a stopped member
  std::string root_password;  // from ETCD_ROOT_PASSWORD or ETCD_ROOT_PASSWORD_FILE; never shown
  // Why a new cluster must not get that password, which an existing one may have. Empty: it may.
  std::string root_password_error;
  // A variable that asks for logins, if there is no root password: "ALLOW_NONE_AUTHENTICATION=no".
  std::string asks_for_logins;
  bool asks_for_snapshot = false;  // ETCD_START_FROM_SNAPSHOT
  std::vector<Notice> notices;
  // Of the machine. read_config() asks the system for those that are not set.
  uint64_t memory_bytes = 0;           // physical memory, or the cgroup's limit
  bool has_memory_limit = false;       // memory_bytes is the cgroup's, or was given
  bool is_in_pod = false;              // of Kubernetes
  std::optional<Container> container;  // unset for tools
  uint32_t cpus = 0;                   // that the process may use
  std::string default_host;            // the IPv4 address of the default route's interface
};

// What the command line asks for.
enum class Action : uint32_t { kRun, kHelp, kVersion };

// Reads everything; files it opens are named in errors. Even after an error config->log is what the lines
// about it should be written by, as far as it could be found out.
FlagError read_config(const std::vector<std::string>& arguments, const Environment& environment,
                      Config* config, Action* action);

// How check_bootstrap() waits for a host name. In a StatefulSet a pod's name resolves only after its start.
struct NameWait {
  LogSink* log = nullptr;  // may be null
  Lookup lookup = system_lookup;
  uint64_t timeout_ms = 30'000;  // as etcd
  uint64_t retry_ms = 500;
};

// The rules that hold for a data directory that is still empty: a member that has data ignores --initial-*.
// Blocks for names, where URLs that ought to be the same are written in different ways.
plugin::Status check_bootstrap(const Config& config, const NameWait& wait = {});

// --restore-from, and the flags that go with it. The path is empty if no restore is asked for.
plugin::Status read_restore_flags(const Config& config, RestoreOptions* out);

// One line per flag: name: "value"  # where from. The value is what the node goes by, not what was written:
// for an empty --data-dir the folder, for a quota of 0 its bytes. Given as flags, the values say the same
// again. Comments at the end give what follows from the number of CPUs and has no flag.
std::string describe(const Config& config);

// Adds the place where a flag was set to an error that begins with that flag.
inline std::string with_place(const Config& config, std::string error) {
  return config.values.with_place(std::move(error));
}

// ---- Parts, for tests

// Sets `values` from a YAML file (JSON is YAML). Errors name the file and the line.
plugin::Status apply_yaml_file(const std::string& path, FlagValues* values, std::vector<Notice>* notices);
// As above; `name` stands for the file in errors.
plugin::Status apply_yaml(const std::string& text, const std::string& name, FlagValues* values,
                          std::vector<Notice>* notices);
// From values to everything else in *config.
plugin::Status build_config(Config* config);
struct FeatureGates {
  bool local_address = false;     // SetMemberLocalAddr
  bool lease_checkpoint = false;  // LeaseCheckpoint
};
// --feature-gates: invalid for a gate that does not exist, which leaves *gates as it is.
plugin::Status check_feature_gates(const std::string& text, std::vector<Notice>* notices,
                                   FeatureGates* gates = nullptr);
// --auto-compaction-retention, as NodeOptions has it.
plugin::Status parse_retention(CompactionMode mode, const std::string& text, int64_t* out);

}  // namespace quorate::host
