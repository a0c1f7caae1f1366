// Code that reads the system's clock or randomness by itself makes two runs of a seed differ. Here the C
// library's functions are ours, for libraries too (their symbols are exported: CMakeLists.txt): within a run
// the clock stands where virtual time is, and asking for randomness ends the process, which is a finding.
#include "no_clocks.h"

#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <ctime>

namespace quorate::sim {

namespace {

const test::VirtualTime* running = nullptr;

}  // namespace

OwnClocks::OwnClocks(const test::VirtualTime* time) { running = time; }
OwnClocks::~OwnClocks() { running = nullptr; }

}  // namespace quorate::sim

extern "C" {

int clock_gettime(clockid_t id, timespec* out) noexcept {
  if (quorate::sim::running == nullptr) return static_cast<int>(syscall(SYS_clock_gettime, id, out));
  const uint64_t now = quorate::sim::running->now();
  *out = {static_cast<time_t>(now / 1'000'000'000), static_cast<long>(now % 1'000'000'000)};
  return 0;
}

int gettimeofday(timeval* out, void*) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *out = {now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t* out) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (out != nullptr) *out = now.tv_sec;
  return now.tv_sec;
}

ssize_t getrandom(void* into, size_t size, unsigned flags) {
  if (quorate::sim::running != nullptr) {
    std::fputs("the system was asked for randomness within a simulation\n", stderr);
    std::abort();
  }
  return syscall(SYS_getrandom, into, size, flags);
}
}
