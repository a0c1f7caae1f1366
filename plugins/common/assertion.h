// Assertions for the transports, on in every build. A failed one is a bug of ours, and stops the process
// before it can spread. No input from a peer may make one fail.
//
// A plugin cannot link against the core, so it cannot use QUORATE_ASSERT.
#pragma once

#include <cstdio>
#include <cstdlib>

namespace quorate::transport {

[[noreturn, gnu::cold]] inline void assertion_failed(const char* expression, const char* file, int line,
                                                     const char* why) {
  std::fprintf(stderr, "%s:%d: assertion failed: %s (%s)\n", file, line, expression, why);
  std::abort();
}

}  // namespace quorate::transport

#define QUORATE_TRANSPORT_ASSERT(expression, why)                                   \
  do {                                                                              \
    if (!(expression)) [[unlikely]]                                                 \
      ::quorate::transport::assertion_failed(#expression, __FILE__, __LINE__, why); \
  } while (0)
