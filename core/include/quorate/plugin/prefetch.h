// Asks the processor for memory before it is used. Of a thousand connections, or a million keys, few are in
// its caches, and code that follows pointers waits for one line after the other; lines that are asked for
// together arrive together. Compiled into its user; nothing of it crosses the boundary.
#pragma once

#include <cstddef>
#include <cstdint>

namespace quorate::plugin {

// [thread-safe] A hint and no access: the memory need not exist. Always inlined, since gcc drops the call of
// a function that has no other effect.
[[gnu::always_inline]] inline void prefetch(const void* memory, size_t size) {
  constexpr uintptr_t kLine = 64;
  const auto begin = reinterpret_cast<uintptr_t>(memory);
  for (uintptr_t at = begin & ~(kLine - 1); at < begin + size; at += kLine) {
    __builtin_prefetch(reinterpret_cast<const void*>(at));
    asm volatile("");  // and a loop that has none
  }
}

}  // namespace quorate::plugin
