#include "host/process/memory.h"

#include <cstddef>

extern "C" {

// jemalloc looks for this name; MALLOC_CONF in the environment wins over it. One arena, because nearly all is
// allocated by the loop's thread, and several keep more that is free. What a client left is taken for the
// next one's small blocks however large it has become in one piece; by default it is not, and both are held.
extern const char* malloc_conf;
const char* malloc_conf =
    "narenas:1,background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0,lg_extent_max_active_fit:16";

[[gnu::weak]] int mallctl(const char* name, void* old, size_t* old_size, void* value, size_t size);
}

namespace quorate::host {

void return_memory() {
  constexpr char kPurgeAllArenas[] = "arena.4096.purge";  // MALLCTL_ARENAS_ALL
  if (mallctl) (void)mallctl(kPurgeAllArenas, nullptr, nullptr, nullptr, 0);
}

}  // namespace quorate::host
