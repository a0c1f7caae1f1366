// Planted bugs: they show that the tests find bugs. docs/develop/testing.md lists them, and who finds which.
//
// QUORATE_MUTANT(n) is true in a process in which the planted bug of that number was switched on when it
// began (tests/support/mutant.h). Only the build option QUORATE_MUTANTS compiles them in; without it this is
// the constant false, and nothing of it is left in a binary.
//
// For .cc files of the core, x509/ and quoratectl, which the option compiles anew. A site is one readable
// line: what needs more belongs to another place.
#pragma once

#ifdef QUORATE_MUTANTS
#include <cstdint>
extern "C" uint32_t quorate_planted_mutant;  // 0: none
#define QUORATE_MUTANT(n) (quorate_planted_mutant == (n))
#else
#define QUORATE_MUTANT(n) false
#endif
