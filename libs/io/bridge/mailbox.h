// An ordered queue of tasks from one event loop to another. All that an iteration pushes crosses together,
// for one lock and at most one wake-up.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <vector>

#include "quorate/runtime.h"

namespace quorate::host {

// Owned by a shared_ptr. The executors are borrowed. Tasks that are left at the end do not run.
class Mailbox : public std::enable_shared_from_this<Mailbox> {
 public:
  Mailbox(Executor* sender, Executor* receiver) : sender_(sender), receiver_(receiver) {}

  // [sender] `bytes`: the memory that waits for the task, for backlog().
  void push(Task task, uint64_t bytes = 0);
  // [sender] Buffers for the next task, which must take them. This spares it an allocation.
  void attach(plugin::View<plugin::Buffer> buffers);
  // [sender] Sends before the iteration ends.
  void flush();

  // [receiver] Valid until the task returns.
  plugin::View<plugin::Buffer> take_attached(uint64_t count);
  // [receiver] Runs what was sent, without waiting for the executor to do so. False: there was nothing.
  bool run();
  // Sends and runs. REQUIRES: this thread runs both executors.
  void run_in_place();

  // [thread-safe] Bytes that were sent, and that the receiver has not begun on.
  uint64_t backlog() const { return backlog_.load(std::memory_order_relaxed); }

 private:
  struct Batch {
    std::vector<Task> tasks;
    std::vector<plugin::Buffer> buffers;
    void clear();
  };
  void run_tasks();
  static constexpr size_t kCacheLine = 64;

  alignas(kCacheLine) Batch filling_;
  uint64_t filling_bytes_ = 0;
  Executor* const sender_;
  Executor* const receiver_;

  alignas(kCacheLine) std::mutex mutex_;
  Batch sent_;
  std::atomic<uint64_t> backlog_ = 0;

  alignas(kCacheLine) Batch running_;
  size_t next_buffer_ = 0;
};

}  // namespace quorate::host
