#include "flow/wait_queue.h"

namespace quorate::flow {

Waiter::Waiter(Executor& executor, Demand demand, uint64_t deadline_ns, Done done)
    : executor_(executor), demand_(demand), done_(std::move(done)) {
  if (deadline_ns == 0) return;
  timer_ = executor_.at(deadline_ns, [this] {
    timer_ = 0;
    leave();
    finish(std::nullopt);
  });
}

Waiter::~Waiter() {
  if (timer_ != 0) executor_.cancel(timer_);
  leave();
}

void Waiter::leave() {
  if (!is_linked()) return;
  unlink();
  resource_->on_waiter_left();
}

void Waiter::finish(std::optional<Reservation> result) {
  QUORATE_ASSERT(done_, "a wait ends once");
  unlink();
  if (timer_ != 0) executor_.cancel(std::exchange(timer_, 0));
  Done done = std::move(done_);
  done(std::move(result));
}

void WaitQueue::push(Resource* resource, Waiter& waiter, Place place) {
  QUORATE_ASSERT(!waiter.is_linked(), "a waiter is in one queue");
  waiter.set_resource(resource);
  place == Place::kFront ? waiters_.push_front(waiter) : waiters_.push_back(waiter);
}

void QueuedResource::post() {
  is_posted_ = true;
  executor_.post([self = plugin::Ref<QueuedResource>::share(this)] {
    constexpr int kMaxPerIteration = 256;
    self->is_posted_ = false;
    for (int served = 0; served < kMaxPerIteration; ++served) {
      if (self->queue_.empty() || !self->serve_front()) return;
    }
    self->wake();
  });
}

}  // namespace quorate::flow
