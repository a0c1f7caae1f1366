// The clock, randomness and files of this machine, as the core and plugins see them. [thread-safe]
#pragma once

#include "runtime/posix_files.h"
#include "runtime/system.h"

namespace quorate::host {

// Lives as long as the process, as plugins do.
struct Machine {
  SystemClock clock;
  SystemRandom random;
  PosixFiles files{&clock};
};
Machine& machine();

}  // namespace quorate::host
