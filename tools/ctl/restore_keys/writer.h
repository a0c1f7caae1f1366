// Writes a plan to the cluster. [serial] Errors are thrown as Failure.
#pragma once

#include "tools/ctl/restore_keys/plan.h"

namespace quorate::ctl::restore_keys {

// One transaction, such as Cluster::write(). It decides what a conflict does.
using Transact = std::function<std::optional<Cluster::Written>(std::span<const KeyValue>)>;

// Checks the quotas, and then follows --apply and --in-parts. Prints the result, or else `how_to_apply`.
// Returns the exit code.
int execute_plan(const Arguments& arguments, Cluster& cluster, Plan& plan, const Transact& transact,
                 const std::string& how_to_apply);

}  // namespace quorate::ctl::restore_keys
