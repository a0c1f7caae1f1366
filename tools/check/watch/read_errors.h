// Makes the calling thread's reads of files fail in libc, so also under an engine that does its own I/O.
#pragma once

#include <cstdint>

namespace quorate::check {

struct ReadErrors {
  int64_t good_reads = -1;  // before all further ones fail with EIO; negative: none fails
  bool has_failed = false;
};
// The wrappers of libc read it at any time, so it has no constructor or destructor.
inline constinit thread_local ReadErrors read_errors;

}  // namespace quorate::check
