#include "tools/ctl/archive/times.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <ctime>
#include <filesystem>

#include "base/time_text.h"
#include "libs/settings/flags_values.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

// "Z", "UTC", "+01:00" or "-0500", in seconds east of UTC.
std::optional<int64_t> parse_zone(const std::string& text) {
  if (text == "Z" || text == "UTC") return 0;
  tm fields{};
  const char* end = strptime(text.c_str(), "%z", &fields);
  return end != nullptr && *end == 0 ? std::optional<int64_t>(fields.tm_gmtoff) : std::nullopt;
}

// A POSIX rule begins with a name of three letters or more, or one in <>, and then the hours west of UTC.
bool is_zone_rule(const std::string& zone) {
  int name_end = 0, hours = 0;
  const bool is_quoted = zone.starts_with('<');
  while (isalpha(static_cast<unsigned char>(zone[name_end])) != 0) ++name_end;
  if (is_quoted) name_end = static_cast<int>(zone.find('>') + 1);
  if (name_end < (is_quoted ? 5 : 3)) return false;
  const char* digits = zone.data() + name_end + (zone[name_end] == '+' || zone[name_end] == '-' ? 1 : 0);
  return std::from_chars(digits, zone.data() + zone.size(), hours).ec == std::errc() && hours >= 0 &&
         hours <= 24;
}

// The C library takes a zone that it cannot find for UTC.
void require_local_zone() {
  const char *set = getenv("TZ"), *folder = getenv("TZDIR");
  const std::string zone = set == nullptr ? "" : set + (set[0] == ':' ? 1 : 0);
  // UTC, or a rule as in "CET-1CEST", needs no file.
  for (const char* utc : {"", "UTC", "GMT", "Etc/UTC", "Etc/GMT"})
    if (zone == utc) return;
  if (is_zone_rule(zone)) return;
  const auto path =
      std::filesystem::path(folder != nullptr && *folder != 0 ? folder : "/usr/share/zoneinfo") / zone;
  if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored)) return;
  throw Failure(kBadArguments, "the time zone " + go_quote(zone) +
                                   " is unknown here; correct TZ, install tzdata, or write the time with its "
                                   "offset, as in \"2026-03-01T14:05:00+08:00\"");
}

std::optional<int64_t> parse_date(std::string text) {
  if (text.size() > 10 && text[10] == 'T') text[10] = ' ';
  tm fields{};
  const char* end = nullptr;
  for (const char* format : {"%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M"})
    if (end == nullptr) end = strptime(text.c_str(), format, &(fields = {}));
  if (end == nullptr || fields.tm_year < 70 || fields.tm_year > 300) return std::nullopt;
  int64_t fraction = 0;
  if (*end == '.' || *end == ',')
    for (int64_t unit = kSecond / 10; isdigit(static_cast<unsigned char>(*++end)) != 0; unit /= 10)
      fraction += unit * (*end - '0');

  const tm written = fields;
  const std::string zone(trimmed(end));
  const std::optional<int64_t> offset = zone.empty() ? 0 : parse_zone(zone);
  if (zone.empty()) require_local_zone();
  fields.tm_isdst = -1;
  const int64_t seconds = zone.empty() ? mktime(&fields) : timegm(&fields);
  // Both functions move a date that does not exist, such as 30 February or a time that summer time skips.
  if (!offset || fields.tm_mday != written.tm_mday || fields.tm_hour != written.tm_hour) return std::nullopt;
  return (seconds - *offset) * kSecond + fraction;
}

}  // namespace

int64_t now_ns() {
  return std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count();
}

std::optional<int64_t> parse_period(std::string_view text) {
  constexpr int64_t kMaxDays = 36500;
  const size_t unit = text.find('d');
  const std::optional<int64_t> days = unit == text.npos ? 0 : to_int(text.substr(0, unit));
  const std::string_view rest = text.substr(unit + 1);
  const std::optional<int64_t> more = rest.empty() && unit != text.npos ? 0 : host::parse_duration(rest);
  if (!days || !more || *days < 0 || *days > kMaxDays || *more < 0 || *more > kMaxDays * kDay)
    return std::nullopt;
  return *days * kDay + *more;
}

int64_t parse_time(std::string_view text, int64_t now) {
  text = trimmed(text);
  if (text == "now") return now;
  if (text.ends_with("ago")) {
    std::string period(text.substr(0, text.size() - 3));
    std::erase(period, ' ');
    for (const std::string unit : {"second", "minute", "hour", "day", "sec", "min"})
      if (const size_t at = period.find(unit); at != period.npos)
        period.erase(at + 1, unit.size() - (period[at + unit.size()] == 's' ? 0 : 1));
    if (const std::optional<int64_t> back = parse_period(period)) return now - *back;
  } else if (const std::optional<int64_t> time = parse_date(upper_case(text))) {
    return *time;
  }
  throw Failure(kBadArguments, go_quote(text) +
                                   R"( is not a time; write "2026-03-01T14:05:00Z", "2026-03-01 14:05")"
                                   R"( in the local time zone, or "10m ago")");
}

std::string format_time(int64_t time_ns) {
  const int64_t millis = std::max<int64_t>(time_ns - 1, 0) / 1'000'000 + 1;
  return utc_time_of_ns(static_cast<uint64_t>(millis) * 1'000'000, 3);
}

}  // namespace quorate::ctl::archive
