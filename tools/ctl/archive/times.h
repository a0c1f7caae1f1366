// Instants, as nanoseconds since the Unix epoch, and as people write them. [thread-safe]
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::ctl::archive {

inline constexpr int64_t kSecond = 1'000'000'000, kDay = 86400 * kSecond;

int64_t now_ns();
// Go's durations, and days before them: 90m, 7d, 1d12h. Nothing if it is malformed or negative.
std::optional<int64_t> parse_period(std::string_view text);
// RFC 3339, "2026-03-01 14:05" in the local time zone, "10m ago" or "now". Throws Failure.
int64_t parse_time(std::string_view text, int64_t now);
// RFC 3339 in UTC, rounded up to milliseconds, so that restoring to the text includes the instant.
std::string format_time(int64_t time_ns);

}  // namespace quorate::ctl::archive
