// The one start sequence: everything before a member opens its ports and its data. With --check-config each
// step runs without its effects.
#pragma once

#include <optional>

#include "host/plugins/plugins.h"
#include "host/serve/limits_file.h"
#include "host/serve/listeners.h"
#include "host/serve/source_dialer.h"
#include "libs/io/net/auth_offload.h"

namespace quorate::host {

// Opens the configured log, or else stderr, and writes the notices of the configuration. Sets *error unless
// that holds one already. Null: not even stderr can be had.
std::unique_ptr<LogSink> open_log(const Config& config, FlagError* error);

// Finds plugins.toml, and adds the options that come from flags.
FlagError choose_plugins(Config* config, LogSink* log, PluginsConfig* out);

// What prepare() leaves for the member. The first three are its input, and are borrowed.
struct Prepared {
  Config& config;  // discovery completes it
  const PluginsConfig& plugin_config;
  LogSink* const log;

  const PeerLimits peer_limits =
      host::peer_limits(config.peer_silence_ns, config.node.election_ms * 1'000'000);
  AuthOffload* const auth_offload = lasting(plugin::make<AuthOffload>());
  Plugins plugins{log, config.storage_timeout_ns, auth_offload};
  plugin::Ref<plugin::Engine> engine{};
  std::vector<plugin::Ref<plugin::Transport>> transports{};
  SecureChannel channel{};
  HostSourceDialer source{};
  std::optional<Listeners> listeners{};
  AuditLog audit_log{};
  LimitsFile limits_file{log};
  bool is_new = false;          // the directory held no member
  bool has_discovered = false;  // --discovery-srv names its peers
};

// Checks the folders, loads the plugins, and restores or imports the data. Blocks.
plugin::Status prepare(Prepared* parts);

// --check-config: prepares, asks the core about the directory, and prints the effective configuration and
// the verdict. Returns the exit code.
int check_config(Config& config, const PluginsConfig& plugins, LogSink* log);

// The fields of a log line about an error: its text, where the setting came from, and the cure.
std::string error_fields(const Config& config, const std::string& error);

}  // namespace quorate::host
