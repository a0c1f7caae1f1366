// Checks that a plan fits the cluster's quotas. A full quota would stop it halfway, and other clients too.
#pragma once

#include "tools/ctl/restore_keys/plan.h"

namespace quorate::ctl::restore_keys {

// Throws Failure unless it fits. Prints a warning for each quota that cannot be read. Writes nothing.
void check_quotas(const Cluster& target, const Plan& plan, uint64_t max_keys_per_txn);

}  // namespace quorate::ctl::restore_keys
