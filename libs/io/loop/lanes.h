// The helper threads beside the loop: one queue per lane, threads started when a lane is first used.
#pragma once

#include <memory>

#include "quorate/runtime.h"

namespace quorate::host {

// Names the calling thread, and leaves signals that people send to the loop's thread.
void become_helper_thread(const char* name);

// Runs each of `work` on a thread of its own, the first on this one, and waits for all.
void run_beside_each_other(std::span<Task> work);

struct WorkQueue;

// Worker threads with one queue. Threads start as work arrives.
class WorkerPool {
 public:
  // `executor` gets the done tasks, and outlives this. `name` is a literal.
  WorkerPool(Executor* executor, const char* name, uint32_t max_threads);
  ~WorkerPool();  // runs what is queued, then joins the threads

  // [thread-safe] Runs `work` on one of the threads, then posts `done`.
  void submit(Task work, Task done);

 private:
  const std::unique_ptr<WorkQueue> queue_;
};

class Lanes {
 public:
  // `executor` gets the done tasks, by post(). Outlives this.
  Lanes(Executor* executor, uint32_t read_threads, uint32_t cpu_threads);
  ~Lanes();  // runs what is queued, then joins the threads

  // Runs what is queued, then joins the threads: afterwards nobody works beside the caller. May be called
  // again.
  void finish();
  // [thread-safe] Runs `work` on a thread of the lane, then posts `done`.
  void submit(Lane lane, Task work, Task done);

 private:
  std::unique_ptr<WorkQueue> queues_[kLanes];
};

}  // namespace quorate::host
