// etcd's TLS flags. The host does not interpret them: they become options of the plugin auth-tls.
#pragma once

#include "host/config/config.h"
#include "host/config/plugins_toml.h"

namespace quorate::host {

// Adds the TLS flags that differ from their defaults to the options of auth-tls, under the flags' names and
// with absolute paths. A flag replaces the same option of plugins.toml.
void add_tls_options(const Config& config, PluginsConfig* plugins);

// Warns of each plaintext listener beside TLS flags, which do not protect it.
void warn_of_plaintext_listeners(Config* config);

}  // namespace quorate::host
