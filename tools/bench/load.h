// Runs one workload against the endpoints of the command line and prints its result.
#pragma once

#include "flags.h"

namespace quorate::bench {

// Without endpoints and credentials.
Target target_options(const Arguments& arguments);
// Returns the exit status.
int run_load(const Arguments& arguments);

}  // namespace quorate::bench
