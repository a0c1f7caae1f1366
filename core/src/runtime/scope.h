// Ties callbacks and timers to the lifetime of their owner.
//
// [loop]
#pragma once

#include <memory>
#include <utility>

#include "quorate/runtime.h"

namespace quorate {

class Scope {
 public:
  // Borrowed.
  explicit Scope(Executor* executor) : executor_(executor) {}
  Scope(const Scope&) = delete;
  Scope& operator=(const Scope&) = delete;

  // Returns a function that calls `f`, unless the scope has been reset or destroyed since.
  template <typename F>
  auto guard(F f) const {
    return [alive = std::weak_ptr<bool>(alive_), f = std::move(f)](auto&&... arguments) mutable {
      if (!alive.expired()) f(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  void after(uint64_t delay_ns, Task task) const {
    executor_->at(executor_->clock().monotonic_ns() + delay_ns, guard(std::move(task)));
  }
  void reset() { alive_ = std::make_shared<bool>(); }
  // Like reset(), but functions that are guarded later are not called either.
  void close() { alive_.reset(); }
  // Expires when guard() would stop calling.
  std::weak_ptr<bool> alive() const { return alive_; }

 private:
  Executor* const executor_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace quorate
