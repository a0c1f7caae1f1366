// Switches planted bugs on (tests/mutants), in the builds that have them.
#pragma once

#include <cstdint>

namespace quorate::test {

// The one that QUORATE_MUTANT names, for this process; unset: none. Ends the process where the build has
// none: a test that passes must not look as if it had missed a bug.
void plant_mutant();
// 0: none. REQUIRES, for another: a build that has them.
void plant_mutant(uint32_t number);
uint32_t planted_mutant();

}  // namespace quorate::test
