// Whether a watchdog may end the process for a hung disk. When storage that all members share pauses, they
// must outlast it. [thread-safe]
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>

namespace quorate::host {

// For NodeEnvironment::may_exit_until_ns. One for the process, like the exit itself.
inline std::atomic<uint64_t> may_exit_until_ns{UINT64_MAX};
// For NodeEnvironment::stuck_read_ns. Without it, idle members would each take the others for healthy.
inline std::atomic<uint64_t> stuck_read_ns{0};

inline bool may_exit() {
  const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
  return static_cast<uint64_t>(now.count()) < may_exit_until_ns;
}

inline constexpr char kStaysText[] = "the member stays, because the others are not known to serve without it";

}  // namespace quorate::host
