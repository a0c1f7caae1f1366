// What the process does about a call that has not returned: into the engine, the WAL's disk or an auth
// plugin.
#pragma once

#include <chrono>

namespace quorate::host {

struct HangLimits {
  std::chrono::nanoseconds warning;
  std::chrono::nanoseconds timeout{0};  // 0 or less: the process never exits
};

// One call, from its beginning or its latest progress.
struct Hang {
  enum class Action { kNone, kWarn, kStay, kExit };

  std::chrono::nanoseconds waited{0};
  std::chrono::nanoseconds counted{0};  // of that, while the process might exit (exit_permit.h)
  // Due at the latest tick. kStay: log that the timeout has passed, and why the process goes on.
  Action action = Action::kNone;
};

constexpr Hang after_tick(Hang hang, std::chrono::nanoseconds tick, const HangLimits& limits, bool may_exit) {
  hang.waited += tick;
  if (may_exit) hang.counted += tick;
  const auto reaches = [&](std::chrono::nanoseconds limit) {
    return hang.waited - tick < limit && hang.waited >= limit;
  };
  if (limits.timeout.count() > 0 && hang.counted >= limits.timeout)
    hang.action = Hang::Action::kExit;
  else if (reaches(limits.timeout) && !may_exit)
    hang.action = Hang::Action::kStay;
  else
    hang.action = reaches(limits.warning) ? Hang::Action::kWarn : Hang::Action::kNone;
  return hang;
}

}  // namespace quorate::host
