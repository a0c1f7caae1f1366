#include "runtime/semaphore.h"

#include "base/assert.h"

namespace quorate {

void Permit::shrink(uint32_t count) {
  if (count_ > count) semaphore_->release(std::exchange(count_, count) - count);
  if (count_ == 0) semaphore_ = nullptr;
}

Semaphore::Semaphore(Executor& executor, uint32_t capacity)
    : executor_(executor), capacity_(capacity), free_(capacity) {}

void Semaphore::acquire(uint32_t count, Granted granted) {
  QUORATE_ASSERT(count > 0 && count <= capacity_, "a request for permits can be granted");
  waiters_.push_back({count, std::move(granted)});
  wake_waiters();
}

std::optional<Permit> Semaphore::try_acquire(uint32_t count) {
  QUORATE_ASSERT(count > 0 && count <= capacity_, "a request for permits can be granted");
  if (!waiters_.empty() || free_ < count) return std::nullopt;
  free_ -= count;
  return Permit(shared_from_this(), count);
}

void Semaphore::release(uint32_t count) {
  QUORATE_ASSERT(count <= capacity_ - free_, "no permit is released twice");
  free_ += count;
  wake_waiters();
}

// The Permit is made only when the task runs. An executor that shuts down destroys its tasks, and a Permit in
// one of them would then post the next.
void Semaphore::wake_waiters() {
  while (!waiters_.empty() && waiters_.front().count <= free_) {
    free_ -= waiters_.front().count;
    executor_.post([self = shared_from_this(), waiter = std::move(waiters_.front())]() mutable {
      waiter.granted(Permit(self, waiter.count));
    });
    waiters_.pop_front();
  }
}

}  // namespace quorate
