#include "base/time_text.h"

#include <chrono>
#include <cstdio>

namespace quorate {

std::string go_duration(uint64_t ns) {
  constexpr uint64_t kSecond = 1'000'000'000, kMinute = 60 * kSecond, kHour = 60 * kMinute;
  // `unit` is a power of ten.
  const auto decimal = [](uint64_t count, uint64_t unit) {
    std::string fraction = std::to_string(unit + count % unit).substr(1);
    fraction.erase(fraction.find_last_not_of('0') + 1);
    return std::to_string(count / unit) + (fraction.empty() ? "" : ".") + fraction;
  };
  if (ns < 1000) return ns == 0 ? "0s" : std::to_string(ns) + "ns";
  if (ns < 1'000'000) return decimal(ns, 1000) + "µs";
  if (ns < kSecond) return decimal(ns, 1'000'000) + "ms";
  std::string out;
  if (ns >= kHour) out += std::to_string(ns / kHour) + "h";
  if (ns >= kMinute) out += std::to_string(ns % kHour / kMinute) + "m";
  return out + decimal(ns % kMinute, kSecond) + "s";
}

std::string utc_time(int64_t unix_s, uint64_t fraction_ns, size_t digits) {
  constexpr int64_t kDay = 86'400;
  const auto of_day = static_cast<unsigned>((unix_s % kDay + kDay) % kDay);
  const std::chrono::days days{unix_s / kDay - (unix_s % kDay < 0 ? 1 : 0)};
  const std::chrono::year_month_day date{std::chrono::sys_days{days}};
  char text[64];
  std::snprintf(text, sizeof text, "%04d-%02u-%02uT%02u:%02u:%02u", static_cast<int>(date.year()),
                static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), of_day / 3600,
                of_day / 60 % 60, of_day % 60);
  if (digits == 0) return std::string(text) + "Z";
  return std::string(text) + "." + std::to_string(1'000'000'000 + fraction_ns).substr(1, digits) + "Z";
}

}  // namespace quorate
