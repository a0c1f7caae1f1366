// The command `compare`: the same workloads on several servers, interleaved.
#pragma once

#include <string>
#include <vector>

#include "flags.h"

namespace quorate::bench {

Command compare_command();
std::string describe_named_workloads();
// `command_line` goes into the manifest. Returns the exit status.
int run_compare(const Arguments& arguments, const std::vector<std::string>& command_line);

}  // namespace quorate::bench
