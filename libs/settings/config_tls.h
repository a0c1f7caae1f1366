// etcd's TLS flags. The host does not interpret them: they become options of the plugin auth-tls.
#pragma once

#include "libs/settings/config.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::host {

// Adds the TLS flags that differ from their defaults to the options of auth-tls, under the flags' names and
// with absolute paths. A flag replaces the same option of plugins.toml.
void add_tls_options(const Config& config, PluginsConfig* plugins);

// Whether auth-tls demands a certificate of each client that uses TLS. REQUIRES: add_tls_options() was
// called.
bool requires_client_certificates(const PluginsConfig& plugins);

// Whether a CA for the peers' certificates is named. REQUIRES: the same.
bool has_peer_ca(const PluginsConfig& plugins);

// invalid: options of auth-tls restrict the clients, and would admit others. REQUIRES: the same.
plugin::Status check_client_certificates(const Config& config, const PluginsConfig& plugins);

// Warns of each plaintext listener beside TLS flags, which do not protect it.
void warn_of_plaintext_listeners(Config* config);

}  // namespace quorate::host
