// Requests that wait for a condition which only they can test, such as an engine that has caught up. After
// wake(), they try again in order, until one of them comes back. That one keeps its place.
//
// [loop] Create it with plugin::make.
#pragma once

#include "flow/wait_queue.h"

namespace quorate::flow {

class RetryQueue final : public QueuedResource {
 public:
  using QueuedResource::QueuedResource;

  // Whether a request that arrives now would overtake others.
  bool has_waiters_ahead() const { return has_waiters() && !is_retrying_; }
  void push(Waiter& waiter) {
    queue().push(this, waiter, std::exchange(is_retrying_, false) ? Place::kFront : Place::kBack);
  }

 private:
  bool adjust(Use, int64_t) override { return true; }
  bool serve_front() override {
    is_retrying_ = true;
    queue().front().finish(Reservation());
    return std::exchange(is_retrying_, false);
  }

  bool is_retrying_ = false;
};

}  // namespace quorate::flow
