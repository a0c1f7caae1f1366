// plugins.toml: which plugins a node loads, and what they are told. Its schema is
// docs/reference/plugins-toml.md.
#pragma once

#include <string>
#include <vector>

#include "libs/loader/plugin_factory.h"

namespace quorate::host {

struct PluginsConfig {
  std::string source;   // the file, or "built in"
  std::string text;     // its contents
  std::string shared;   // why somebody else can change the file; empty: nobody can
  std::string ignored;  // a file that seems meant for this member, and is not used; or empty
  PluginChoice storage;
  std::vector<PluginChoice> transports;  // asked in this order whether a connection is theirs
  std::string peer_transport;            // "transport-grpc"
  // In the file's order. auth-tls is always among them: last, if the file does not list it.
  std::vector<PluginChoice> auth;
};

// RocksDB, gRPC, HTTP/1.1 and TLS.
PluginsConfig builtin_plugins();

// A section that is left out keeps what it has built in. Errors name the file, the line and the key.
plugin::Status parse_plugins(const std::string& toml, const std::string& file, PluginsConfig* out);

// The first that exists of: `chosen` (--plugins, which must exist), plugins.toml in the data directory,
// etc/quorate/plugins.toml beside the binary's folder, built in. Files are owner-checked as plugins are.
plugin::Status find_plugins(const std::string& chosen, const std::string& data_directory, PluginsConfig* out);

// The text of the file with another engine. The old one's path and options are left out; the rest is kept.
std::string with_engine(const PluginsConfig& config, const std::string& engine);

// As a plugins.toml that would say the same.
std::string describe(const PluginsConfig& config);

}  // namespace quorate::host
