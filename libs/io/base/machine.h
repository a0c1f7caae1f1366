// The clock, randomness and files of this machine, as the core and plugins see them. [thread-safe]
#pragma once

#include <vector>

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

// Keeps an object for whoever may outlive its maker: a thread of a plugin, say.
template <typename T>
T* lasting(plugin::Ref<T> object) {
  static auto* kept = new std::vector<plugin::Ref<T>>;
  kept->push_back(object);
  return object.get();
}

}  // namespace quorate::host
