// `quoratectl du`: which prefixes hold the bytes, and which are written most.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl {

Command du_command();

}  // namespace quorate::ctl
