// What this process holds, for the checks of leaks.
#pragma once

#include <cstdint>
#include <functional>

namespace quorate::check {

int64_t count_threads();
int64_t count_descriptors();
int64_t count_mappings_below(const char* directory);
// Bytes that malloc() has handed out. A language runtime's own heap is not among them.
int64_t heap_bytes();

// Fails the check if heap_bytes() grows by over `tolerated_bytes` in each of four runs of `round`. Caches and
// pools stop growing, and a leak does not. `what` says what a round does.
void require_steady_heap(const char* what, int64_t tolerated_bytes, const std::function<void()>& round);

}  // namespace quorate::check
