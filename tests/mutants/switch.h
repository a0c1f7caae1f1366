// QUORATE_MUTANT(n) is true in a test process that has enabled mutant n (tests/support/mutant.h), and in
// every process and plugin that has SERVER_MUTANT=n. Only the patched copy of the source includes this file.
#pragma once

#include <cstdint>
#include <cstdlib>

extern "C" {
// 0: none. A server has a variable of its own, so that one which a test starts stays sound.
inline uint32_t quorate_planted_mutant = [] {
  const char* number = std::getenv("SERVER_MUTANT");
  return number == nullptr ? 0 : static_cast<uint32_t>(std::strtoul(number, nullptr, 10));
}();
}

#define QUORATE_MUTANT(n) (quorate_planted_mutant == (n))
