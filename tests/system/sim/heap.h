// What this thread has taken from operator new, which heap.cc replaces. It stays 0 under a sanitizer.
#pragma once

#include <cstdint>

namespace quorate::sim {

struct Allocated {
  uint64_t blocks = 0, bytes = 0;
};
inline constinit thread_local Allocated allocated;

}  // namespace quorate::sim
