// For LD_PRELOAD: ten seconds pass whenever the main thread reads the monotonic clock.
#include <sys/syscall.h>
#include <unistd.h>

#include <ctime>

extern "C" __attribute__((visibility("default"))) int clock_gettime(clockid_t clock,
                                                                    timespec* time) noexcept {
  static time_t ahead = 0;
  const int result = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  if (result == 0 && clock == CLOCK_MONOTONIC && gettid() == getpid()) time->tv_sec += ahead += 10;
  return result;
}
