// The --standby-* flags.
#pragma once

#include "host/config/config.h"

namespace quorate::host {

// Sets config->node.standby, and reads the password file. Errors name the flag.
plugin::Status read_standby_flags(Config* config);

// The options for the instance of auth-tls that secures connections to the source; none if no URL needs it.
// They have the peers' names, since that is the role of every dialled connection.
std::optional<std::vector<std::pair<std::string, std::string>>> source_tls_options(const Config& config);

}  // namespace quorate::host
