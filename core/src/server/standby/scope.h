// Ties callbacks and timers to the life of their owner.
//
// [loop]
#pragma once

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/runtime.h"

namespace quorate::server::standby {

inline constexpr uint64_t kMillisecond = 1'000'000, kSecond = 1'000'000'000;

// `first_ns` after one failure, and twice as much after each further one.
inline uint64_t backoff_ns(uint64_t first_ns, int failures, uint64_t max_ns) {
  return std::min(first_ns << std::clamp(failures - 1, 0, 16), max_ns);
}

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

 private:
  Executor* const executor_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace quorate::server::standby
