// Times the calls to one auth plugin, so that one that hangs or is slow can be reported. [thread-safe]
#pragma once

#include <chrono>
#include <list>
#include <memory>
#include <mutex>

#include "host/auth/recent_durations.h"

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
              self->ended_.add(*entry, Clock::now());
              self->starts_.erase(entry);
            }};
  }

  // 0 if none is open.
  double oldest_seconds() const {
    const std::lock_guard lock(mutex_);
    return starts_.empty() ? 0 : std::chrono::duration<double>(Clock::now() - starts_.front()).count();
  }

  // Of the calls that have ended lately; 0 if there is none.
  double median_seconds() const {
    const std::lock_guard lock(mutex_);
    return ended_.median_seconds(Clock::now());
  }

 private:
  using Clock = std::chrono::steady_clock;
  mutable std::mutex mutex_;
  std::list<Clock::time_point> starts_;
  RecentDurations ended_;
};

}  // namespace quorate::host
