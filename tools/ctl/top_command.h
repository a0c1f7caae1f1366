// `quoratectl top`: the heaviest callers and prefixes of a cluster, or its slow requests.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl {

Command top_command();

}  // namespace quorate::ctl
