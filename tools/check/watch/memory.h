// Tells memory that grows without a bound from a cache or a pool: it repeats the work until the heap stops
// growing.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace quorate::check {

// Growth is a fault once it has gone on for `calls` and exceeds `bytes`, or as soon as it exceeds
// `max_bytes`.
struct GrowthLimit {
  uint64_t calls;
  int64_t bytes, max_bytes;
  bool only_warns = false;
};
// Leaves room for a cache of 2^20 entries.
inline constexpr GrowthLimit kDistinctInputs = {1'150'000, 128 << 20, 512 << 20};
// There is nothing new to cache, but a plugin may keep a history of recent calls.
inline constexpr GrowthLimit kSameInput = {150'000, 20 << 20, 256 << 20};
// A member reloads rarely, so a sound plugin may keep each old policy for a grace period.
inline constexpr GrowthLimit kReloads = {150'000, 20 << 20, 256 << 20, true};
// For a store that is closed and opened again.
inline constexpr GrowthLimit kRestarts = {1500, 64 << 10, 256 << 20};

struct Workload {
  std::string what;  // for messages: "logins of distinct users"
  GrowthLimit limit;
  std::function<void(uint64_t)> call;  // is given a new number each time
  std::function<void()> settle = {};   // optional: lets the plugin free memory before each measurement
  int64_t noise_bytes = 128;           // growth that means nothing
  uint64_t min_calls = 2;              // in the first round
  bool may_lock_account = false;       // so it gets no further calls only to find a small leak
  std::string advice = {};             // ends each message about growth
};

// Fails the check if the heap's growth passes the limit. Only warns if the calls are too slow to find that
// out, and notes if they are too slow to show a small leak. The checker itself must keep nothing of a call.
void require_bounded_memory(const Workload& workload);

// 64 letters and digits, which differ for each number.
std::string distinct_text(uint64_t number);
// A loopback address with a port, which differs for each number below 2^24.
std::string distinct_address(uint64_t number);

}  // namespace quorate::check
