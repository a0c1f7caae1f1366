// Worker threads for work that may never end, such as a plugin's call to a directory. Unlike WorkerPool, it
// bounds its queue and does not wait for a stuck thread at shutdown, so work must own all that it uses.
#pragma once

#include <memory>

#include "quorate/base/function.h"

namespace quorate::host {

class DetachedPool {
 public:
  static constexpr size_t kMaxQueued = 4096;

  // `name` is a literal. Threads start as work arrives, with the priority of the thread that submits it.
  DetachedPool(const char* name, uint32_t max_threads);
  // Drops the queued work, and waits half a second at most for the work that runs.
  ~DetachedPool();

  // [thread-safe, no-block] False: the queue is full, or no thread could be started.
  bool submit(Task work);

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

}  // namespace quorate::host
