// etcd's flags for distributed tracing.
#pragma once

#include "libs/settings/config.h"

namespace quorate::host {

// Sets config->node.tracing. Errors name the flag. etcd starts with any address, so one that cannot be used
// only turns tracing off, with a notice.
plugin::Status read_tracing_flags(Config* config);

}  // namespace quorate::host
