// Workloads on the keys and the history of a snapshot. Only `compare` has them, so they reach no server but
// those that it has started.
#pragma once

#include "compare/comparison.h"
#include "flags.h"
#include "user_data/user_data.h"

namespace quorate::bench {

// Begins the names of the commands and of the workloads.
inline constexpr std::string_view kSnapshotGroup = "snapshot";

// `data` is borrowed, and is read only when a workload runs.
std::vector<Command> snapshot_commands(const UserData* data);

// Leaves out a replay without a history, reports what is made up, and lets the servers accept
// the largest value.
void adapt_to(const UserData& data, Comparison& comparison);

}  // namespace quorate::bench
