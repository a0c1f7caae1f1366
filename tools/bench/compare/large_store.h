// The workload `large-store`: what an operator does with a store of many gigabytes.
#pragma once

#include <vector>

#include "compare/cluster.h"
#include "flags.h"

namespace quorate::bench {

inline constexpr const char* kLargeStore = "large-store";

// Fills a running cluster, restarts it, adds a member under steady puts, compares the members' hashes,
// compacts and backs up. `put` is a put command, which gives the keys and the steady load. Throws Failure.
std::vector<Figure> measure_large_store(Cluster& cluster, const Arguments& put, const LoadShape& shape,
                                        uint64_t settle_ns);

}  // namespace quorate::bench
