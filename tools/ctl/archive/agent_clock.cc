#include "tools/ctl/archive/agent_clock.h"

#include <cstdlib>
#include <ctime>

namespace quorate::ctl::archive {
namespace {

// Unlike std::chrono::steady_clock, it counts the time in which the machine was suspended.
int64_t boot_time_ns() {
  timespec time{};
  clock_gettime(CLOCK_BOOTTIME, &time);
  return time.tv_sec * kSecond + time.tv_nsec;
}

}  // namespace

AgentClock::AgentClock() : AgentClock(archive::now_ns, boot_time_ns) {}

AgentClock::AgentClock(Reader wall, Reader steady) : wall_(std::move(wall)), steady_(std::move(steady)) {}

int64_t AgentClock::now_ns() const {
  const std::lock_guard lock(mutex_);
  const int64_t expected = steady_() + offset_, wall = wall_();
  return std::abs(wall - expected) <= kMaxDrift ? wall : expected;
}

bool AgentClock::has_stepped() {
  const std::lock_guard lock(mutex_);
  const int64_t steady = steady_(), offset = wall_() - steady;
  if (std::abs(offset - offset_) <= kMaxDrift) {
    offset_ = offset;
    differs_since_.reset();
    return false;
  }
  if (!differs_since_) differs_since_ = steady;
  return steady - *differs_since_ >= kSettleTime;
}

void AgentClock::accept_step() {
  const std::lock_guard lock(mutex_);
  offset_ = wall_() - steady_();
  differs_since_.reset();
}

}  // namespace quorate::ctl::archive
