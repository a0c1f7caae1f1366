// `quoratectl status`: asks all members of a cluster, and prints a table and what needs attention.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::status {

// Returns 1 if a finding is an error, else 0. Throws Failure if no endpoint responds or the login is refused.
int run(const Arguments& arguments);

}  // namespace quorate::ctl::status
