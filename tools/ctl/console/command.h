// `quoratectl console`: serves the web console on loopback, and makes its calls with the command's
// credentials.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::console {

Command command();

}  // namespace quorate::ctl::console
