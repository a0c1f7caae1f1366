// `quoratectl local-cluster`: runs a cluster on the loopback interface until it is interrupted.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::local_cluster {

// Returns the exit code or throws Failure. Call it on the main thread, before any other has been started.
int run(const Arguments& arguments);

}  // namespace quorate::ctl::local_cluster
