// QUORATE_MUTANT(n) is true in a test process that has enabled mutant n (tests/support/mutant.h). Only the
// patched copy of the source includes this file.
#pragma once

#include <cstdint>

extern "C" {
inline uint32_t quorate_planted_mutant = 0;  // 0: none
}

#define QUORATE_MUTANT(n) (quorate_planted_mutant == (n))
