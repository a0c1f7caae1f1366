// What this process holds, for the checks of leaks.
#pragma once

#include <cstdint>

namespace quorate::check {

int64_t count_threads();
int64_t count_descriptors();
int64_t count_mappings_below(const char* directory);
// How often the calling thread has waited. A busy machine does not add to it.
int64_t count_sleeps();
// Bytes that malloc() has handed out. A language runtime's own heap is not among them.
int64_t heap_bytes();

}  // namespace quorate::check
