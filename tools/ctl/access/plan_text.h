// Prints what a plan changes, by role and by user.
#pragma once

#include <cstddef>

#include "tools/ctl/access/state.h"

namespace quorate::ctl::access_control {

// Lists at most `limit` names of each kind of change.
void print_changes(const State& current, const State& target, size_t limit);

}  // namespace quorate::ctl::access_control
