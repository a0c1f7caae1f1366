// db_bench's usual loads on one storage plugin, in this process.
#pragma once

#include "compare/comparison.h"
#include "flags.h"

namespace quorate::bench {

const std::vector<NamedWorkload>& engine_loads();
// The sizes of a load.
Flags engine_load_flags();
// --batch, or else the puts that fill a member's batch.
uint64_t puts_per_batch(const Arguments& arguments);

// The operands are the load, an empty directory, the plugin's library, and KEY=VALUE for each of its options.
// Once in a process. Throws Failure.
Sample measure_engine(const Arguments& arguments);

}  // namespace quorate::bench
