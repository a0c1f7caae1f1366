// The calls to one auth plugin that have not ended, so that one that hangs can be reported. [thread-safe]
#pragma once

#include <chrono>
#include <list>
#include <memory>
#include <mutex>

namespace quorate::host {

class OpenCalls : public std::enable_shared_from_this<OpenCalls> {
 public:
  // A call is open until the last copy of its token is gone. REQUIRES: a shared_ptr owns this object.
  using Token = std::shared_ptr<void>;
  Token begin() {
    std::unique_lock lock(mutex_);
    const auto entry = starts_.insert(starts_.end(), Clock::now());
    lock.unlock();
    return {nullptr, [self = shared_from_this(), entry](void*) {
              const std::lock_guard ending(self->mutex_);
              self->starts_.erase(entry);
            }};
  }

  // 0 if none is open.
  double oldest_seconds() const {
    const std::lock_guard lock(mutex_);
    return starts_.empty() ? 0 : std::chrono::duration<double>(Clock::now() - starts_.front()).count();
  }

 private:
  using Clock = std::chrono::steady_clock;
  mutable std::mutex mutex_;
  std::list<Clock::time_point> starts_;
};

}  // namespace quorate::host
