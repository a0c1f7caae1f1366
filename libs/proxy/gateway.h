// `quorate gateway start`: one stable address in front of the members of a cluster.
#pragma once

#include <string>
#include <vector>

namespace quorate::host {

// `arguments` are those after "gateway". Returns the exit code: 0 after SIGTERM or SIGINT, 1 if the gateway
// cannot start, 2 for a wrong command line. Call it before any thread is started.
int run_gateway(const std::vector<std::string>& arguments);

}  // namespace quorate::host
