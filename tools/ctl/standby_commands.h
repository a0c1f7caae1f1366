// `quoratectl standby`: see docs/operate/standby.md.
#pragma once

#include <vector>

#include "tools/ctl/command.h"

namespace quorate::ctl {

std::vector<Command> standby_commands();

}  // namespace quorate::ctl
