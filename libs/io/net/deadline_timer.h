// One deadline that may move often, on a timer that is set rarely.
//
// A session postpones its deadline with nearly every request. The executor's timer is left as it is then: it
// fires early, and is set again for the rest. So only a deadline that moves earlier costs anything.
//
// [loop] Internal to net. The executor and the callback are arguments, and not fields, because every idle
// connection has one of these. Pass the same ones each time, and call cancel() before destruction.
#pragma once

#include <cstdint>
#include <utility>

#include "base/assert.h"
#include "quorate/runtime.h"

namespace quorate::host {

class DeadlineTimer {
 public:
  DeadlineTimer() = default;
  DeadlineTimer(const DeadlineTimer&) = delete;
  DeadlineTimer& operator=(const DeadlineTimer&) = delete;

  // Replaces the deadline; 0 clears it. `on_due` runs once when it has passed, and never within this call.
  template <typename OnDue>
  void set(Executor& executor, uint64_t at_ns, OnDue on_due) {
    deadline_ns_ = at_ns;
    if (at_ns == 0 || (timer_ != 0 && timer_ns_ <= at_ns)) return;
    executor.cancel(timer_);
    timer_ns_ = at_ns;
    timer_ = executor.at(at_ns, [this, &executor, on_due] { on_fired(executor, on_due); });
  }

  void cancel(Executor& executor) { executor.cancel(std::exchange(timer_, 0)); }

 private:
  template <typename OnDue>
  void on_fired(Executor& executor, OnDue on_due) {
    timer_ = 0;
    if (deadline_ns_ == 0) return;
    QUORATE_ASSERT(timer_ns_ <= deadline_ns_, "the timer is never set later than the deadline");
    if (executor.clock().monotonic_ns() < deadline_ns_) return set(executor, deadline_ns_, on_due);
    deadline_ns_ = 0;
    on_due();
  }

  uint64_t deadline_ns_ = 0;
  uint64_t timer_ns_ = 0;
  TimerId timer_ = 0;
};

}  // namespace quorate::host
