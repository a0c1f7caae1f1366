// For LD_PRELOAD: the wall clock is 400 s behind.
#include <sys/syscall.h>
#include <unistd.h>

#include <ctime>

extern "C" __attribute__((visibility("default"))) int clock_gettime(clockid_t clock,
                                                                    timespec* time) noexcept {
  const int result = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec -= 400;
  return result;
}
