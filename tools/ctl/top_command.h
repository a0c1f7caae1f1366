// `quoratectl top`: the heaviest callers and prefixes of a cluster.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl {

Command top_command();

}  // namespace quorate::ctl
