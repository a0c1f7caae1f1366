// A number of bytes that all clients share. One request always fits, however large it is.
//
// [loop] Create it with plugin::make.
#pragma once

#include "flow/wait_queue.h"

namespace quorate::flow {

class Budget final : public QueuedResource {
 public:
  Budget(Executor& executor, uint64_t capacity) : QueuedResource(executor), capacity_(capacity) {}

  uint64_t used() const { return used_; }
  bool is_available(uint64_t bytes) const { return !has_waiters() && fits(bytes); }
  std::optional<Reservation> try_reserve(uint64_t bytes) {
    if (!is_available(bytes)) return std::nullopt;
    return take(bytes);
  }
  void push(Waiter& waiter) {
    queue().push(this, waiter, Place::kBack);
    if (fits(queue().front().demand().bytes)) wake();
  }

  bool adjust(Use, int64_t bytes) override {
    QUORATE_ASSERT(bytes >= 0 || -static_cast<uint64_t>(bytes) <= used_, "nothing is released twice");
    used_ += static_cast<uint64_t>(bytes);
    if (bytes < 0) wake();
    return used_ <= capacity_;
  }

 private:
  bool fits(uint64_t bytes) const { return used_ == 0 || used_ + bytes <= capacity_; }
  Reservation take(uint64_t bytes) {
    Reservation reservation(this);
    reservation.grow(bytes);
    return reservation;
  }
  bool serve_front() override {
    Waiter& waiter = queue().front();
    if (!fits(waiter.demand().bytes)) return false;
    waiter.finish(take(waiter.demand().bytes));
    return true;
  }

  const uint64_t capacity_;
  uint64_t used_ = 0;
};

}  // namespace quorate::flow
