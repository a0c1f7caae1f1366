// `quoratectl access export` and `access apply`. They use only etcd's API.
#pragma once

#include <vector>

#include "tools/ctl/command.h"

namespace quorate::ctl::access_control {

// The group, followed by its commands.
std::vector<Command> commands();

}  // namespace quorate::ctl::access_control
