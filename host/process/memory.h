// The allocator of the program. `quorate` is linked with jemalloc: a turn of the loop allocates for a
// thousand requests at once, most of it is freed by other threads, and the C library's malloc took a sixth of
// a put's time (docs/reference/performance.md). What is freed goes back to the system about a second later.
#pragma once

namespace quorate::host {

// Gives what was freed back to the system at once. Does nothing where another allocator is at work: in tests,
// and under a sanitizer. [thread-safe]
void return_memory();

}  // namespace quorate::host
