// The --standby-* flags.
#pragma once

#include "libs/loader/loader.h"
#include "libs/settings/config.h"

namespace quorate::host {

// Sets config->node.standby, and reads the password file. Errors name the flag.
plugin::Status read_standby_flags(Config* config);

// The name and options of the plugin that secures connections to the source; none if no URL needs it. The
// options have the peers' names, since that is the role of every dialled connection.
std::optional<PluginRequest> source_tls_plugin(const Config& config);
// Rewrites an error of that plugin, which names its options, in terms of these flags.
plugin::Status with_standby_flag_names(const plugin::Status& status);

}  // namespace quorate::host
