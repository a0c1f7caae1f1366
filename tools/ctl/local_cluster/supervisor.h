// Runs the members of a local cluster until a signal stops it.
#pragma once

#include <string>
#include <vector>

#include "tools/ctl/local_cluster/member_process.h"

namespace quorate::ctl::local_cluster {

// Starts the members, and prints `greeting` once all that run serve clients. Reports a member that ends, and
// starts it again on SIGUSR1. On SIGINT, SIGTERM or SIGHUP, stops all and returns the exit code.
//
// Throws Failure, after stopping the others, if all members end before the greeting; with `needs_all`, if any
// does. REQUIRES: the process has no other thread. Leaves those signals blocked.
int supervise(std::vector<MemberProcess> members, bool needs_all, const std::string& greeting);

}  // namespace quorate::ctl::local_cluster
