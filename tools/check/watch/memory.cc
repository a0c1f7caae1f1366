#include "tools/check/watch/memory.h"

#include <algorithm>
#include <chrono>
#include <ctime>

#include "tools/check/suite.h"
#include "tools/check/usage.h"
#include "tools/common/hex.h"

namespace quorate::check {
namespace {

constexpr uint64_t kMaxRound = 1 << 15;
// Without any growth, quick calls go on up to one of these, to find a container that grows in large steps.
constexpr uint64_t kQuickCalls = 1024;
constexpr double kQuickSeconds = 0.002;
// In fewer calls, a leak of a few bytes each is within the noise. Slow calls get kMinSeconds to reach this.
constexpr uint64_t kMinCalls = 128;
constexpr double kMinSeconds = 0.05;
// After kTrialSeconds, a workload is given up if it would not reach its limit within kMaxSeconds.
constexpr double kTrialSeconds = 1, kMaxSeconds = 30;
// Calls that wait may be asking a real backend, which must not be flooded.
constexpr int64_t kMaxWaitingCalls = 2000;

// CPU time, so that a busy machine gets the same verdict. A tenth of the real time counts for calls that
// wait.
class Effort {
 public:
  double seconds() const {
    const std::chrono::duration<double> real = std::chrono::steady_clock::now() - real_start_;
    return std::max(static_cast<double>(std::clock() - cpu_start_) / CLOCKS_PER_SEC, real.count() / 10);
  }

 private:
  const std::clock_t cpu_start_ = std::clock();
  const std::chrono::steady_clock::time_point real_start_ = std::chrono::steady_clock::now();
};

// The heap's last peak.
struct Growth {
  uint64_t calls = 0;
  int64_t bytes = 0;

  double fraction_of(const GrowthLimit& limit) const {
    const auto size = static_cast<double>(bytes);
    return std::max(size / limit.max_bytes,
                    std::min(size / limit.bytes, static_cast<double>(calls) / limit.calls));
  }
  std::string describe(const Workload& workload) const {
    return "the heap grew by " + std::to_string(bytes) + " bytes over " + std::to_string(calls) + " " +
           workload.what;
  }
};

}  // namespace

void require_bounded_memory(const Workload& workload) {
  uint64_t calls = 0;
  const auto heap_after = [&](uint64_t count) {
    for (const uint64_t end = calls + count; calls < end; ++calls) {
      step(workload.what);
      workload.call(calls);
    }
    if (workload.settle) workload.settle();
    step(workload.what);
    return heap_bytes();
  };
  const int64_t start = heap_after(workload.min_calls);
  const Effort effort;
  const int64_t sleeps_before = count_sleeps();
  for (Growth peak{calls, 0};;) {
    // Smaller rounds keep a large leak from overshooting its limit by much.
    const int64_t bytes =
        heap_after(std::clamp<uint64_t>(peak.bytes < (16 << 20) ? calls : calls / 8, 1, kMaxRound)) - start;
    const double seconds = effort.seconds();
    if (bytes <= peak.bytes + workload.noise_bytes + peak.bytes / 256) {
      // A vector grows only when its size has doubled.
      if (calls < 2 * peak.calls) continue;
      if (calls >= kQuickCalls || (calls >= kMinCalls && seconds > kQuickSeconds)) return;
      if (seconds > (workload.may_lock_account ? kQuickSeconds : kMinSeconds))
        return note_unchecked("small leaks in " + workload.what + ", which are slow");
      continue;
    }
    peak = {calls, bytes};
    const double fraction = peak.fraction_of(workload.limit);
    if (fraction >= 1 && !workload.limit.only_warns)
      fail("memory leaks, or has no bound: " + peak.describe(workload) + ", and still grows" +
           workload.advice);
    const bool most_calls_wait =
        count_sleeps() - sleeps_before > std::max(kMaxWaitingCalls, static_cast<int64_t>(calls / 2));
    if (fraction >= 1 || most_calls_wait || (seconds > kTrialSeconds && seconds > fraction * kMaxSeconds))
      return warn(peak.describe(workload) + "; make sure that this growth has a bound" + workload.advice);
  }
}

std::string distinct_text(uint64_t number) {
  const std::string part = tools::hex((number + 1) * 0x9e3779b97f4a7c15, 16);
  return part + part + part + part;
}

std::string distinct_address(uint64_t number) {
  std::string address = "127";
  for (const int shift : {16, 8, 0}) address.append(".").append(std::to_string(number >> shift & 255));
  return address + ":50000";
}

}  // namespace quorate::check
