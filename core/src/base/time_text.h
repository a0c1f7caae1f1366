// Times and durations as Go writes them. [thread-safe]
#pragma once

#include <cstdint>
#include <string>

namespace quorate {

// "1.5s", "301.25ms", "1m40s".
std::string go_duration(uint64_t ns);

// "2006-01-02T15:04:05Z", with the first `digits` digits of `fraction_ns`, if any, after the seconds.
std::string utc_time(int64_t unix_s, uint64_t fraction_ns = 0, size_t digits = 0);
inline std::string utc_time_of_ns(uint64_t unix_ns, size_t digits) {
  return utc_time(static_cast<int64_t>(unix_ns / 1'000'000'000), unix_ns % 1'000'000'000, digits);
}

}  // namespace quorate
