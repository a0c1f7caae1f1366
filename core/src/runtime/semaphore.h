// A counting semaphore for jobs on the event loop. It bounds how many jobs of one kind run at a time, usually
// because each of them needs much memory. To count bytes instead of jobs, use flow::Budget.
//
// Permits are granted in the order of asking, so a job that needs several is never starved by jobs that need
// one. A Permit releases itself, and keeps its semaphore alive, so a job may outlive the semaphore's owner.
//
// [loop] Create a semaphore with std::make_shared.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/runtime.h"

namespace quorate {

class Semaphore;

// Holds some of a semaphore's permits, or none, and releases them when it is destroyed or assigned to.
class Permit {
 public:
  Permit() = default;
  Permit(Permit&& other) noexcept
      : semaphore_(std::move(other.semaphore_)), count_(std::exchange(other.count_, 0)) {}
  Permit& operator=(Permit other) noexcept {
    std::swap(semaphore_, other.semaphore_);
    std::swap(count_, other.count_);
    return *this;
  }
  ~Permit() { release(); }

  explicit operator bool() const { return count_ != 0; }
  uint32_t count() const { return count_; }
  // Keeps at most `count` permits, and releases the others.
  void shrink(uint32_t count);
  void release() {
    if (count_ != 0) shrink(0);
  }

 private:
  friend class Semaphore;
  Permit(std::shared_ptr<Semaphore> semaphore, uint32_t count)
      : semaphore_(std::move(semaphore)), count_(count) {}

  std::shared_ptr<Semaphore> semaphore_;
  uint32_t count_ = 0;
};

class Semaphore : public std::enable_shared_from_this<Semaphore> {
 public:
  using Granted = UniqueFunction<void(Permit)>;

  // The executor is borrowed, and is used only to wake a waiter.
  Semaphore(Executor& executor, uint32_t capacity);
  Semaphore(const Semaphore&) = delete;
  Semaphore& operator=(const Semaphore&) = delete;

  // Runs `granted` with `count` permits. It always runs in a later iteration of the loop, even if they are
  // free now. A wait cannot be cancelled: a callback that is no longer interested just drops its permit.
  // REQUIRES: 0 < count <= capacity().
  void acquire(uint32_t count, Granted granted);
  // Returns the permits if they are free and nobody is waiting. REQUIRES: 0 < count <= capacity().
  std::optional<Permit> try_acquire(uint32_t count);
  // Destroys the waiting callbacks without running them. The owner calls this before it destroys anything
  // that they refer to. Callbacks that have been granted their permits still run.
  void drop_waiters() { waiters_.clear(); }

  uint32_t capacity() const { return capacity_; }
  size_t waiters() const { return waiters_.size(); }
  bool is_idle() const { return free_ == capacity_ && waiters_.empty(); }

 private:
  friend class Permit;
  struct Waiter {
    uint32_t count;
    Granted granted;
  };
  void release(uint32_t count);
  void wake_waiters();

  Executor& executor_;
  const uint32_t capacity_;
  uint32_t free_;
  std::deque<Waiter> waiters_;
};

}  // namespace quorate
