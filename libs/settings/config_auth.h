// The flags for passwords, tokens and the audit log.
#pragma once

#include "libs/settings/config.h"
#include "libs/settings/plugins_toml.h"

namespace quorate::host {

// Checks the flags, and sets config->audit and config->node.auth_token_ttl_ns.
plugin::Status read_auth(Config* config);

// Sets config->root_password and what follows it. The variables count beside --config-file too, and
// ETCD_ROOT_PASSWORD_FILE wins over ETCD_ROOT_PASSWORD.
plugin::Status read_bitnami_variables(const Environment& environment, Config* config);

// Whether those variables allow a cluster to be founded without data.
plugin::Status check_new_cluster(const Config& config);

// The error of a member that was asked for logins, and whose cluster needs none.
std::string missing_logins(const Config& config);

// --bcrypt-cost; like etcd, the default for a value out of range.
uint32_t bcrypt_cost(const Config& config);

// For --auth-token=jwt,...: puts auth-jwt first in the [[auth]] list, unless it is there, and gives it the
// flag's options. They replace the same options of plugins.toml. REQUIRES: read_auth() has succeeded.
void add_jwt_options(const Config& config, PluginsConfig* plugins);

}  // namespace quorate::host
