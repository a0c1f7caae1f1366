// Reads sizes, as flags, the limits file and plugins' options take them: a whole number of bytes, or any
// number and a unit, such as "64MB" or "1.5 GiB". The units are B, the powers of 1000 kB (or KB), MB, GB and
// TB, and the powers of 1024 KiB, MiB, GiB and TiB. Inline; nothing of it crosses the boundary. [thread-safe]
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string_view>
#include <utility>

namespace quorate::plugin {

// Without the blanks around it, including the no-break spaces of text that was copied from a document.
inline std::string_view trim_blanks(std::string_view text) {
  for (size_t before = 0; std::exchange(before, text.size()) != text.size();) {
    for (const std::string_view blank : {" ", "\t", "\r", "\n", "\xc2\xa0", "\xe2\x80\xaf", "\xe2\x80\x89"}) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

namespace size_detail {

inline bool take_one_of(std::string_view* text, std::string_view characters) {
  if (text->find_first_of(characters) != 0) return false;
  text->remove_prefix(1);
  return true;
}

// Appends the leading digits to *number, and returns their count.
inline int64_t take_digits(std::string_view* text, long double* number) {
  int64_t count = 0;
  for (; !text->empty() && text->front() >= '0' && text->front() <= '9'; text->remove_prefix(1), ++count)
    *number = *number * 10 + (text->front() - '0');
  return count;
}

// "12", "1.5" or "2e3". Not every standard library has from_chars() for these, and strtod() has a locale.
inline std::optional<long double> take_number(std::string_view* text) {
  long double number = 0, exponent = 0;
  const int64_t whole = take_digits(text, &number);
  int64_t decimals = take_one_of(text, ".") ? take_digits(text, &number) : 0;
  if (whole + decimals == 0) return std::nullopt;
  if (take_one_of(text, "eE")) {
    const bool is_negative = text->starts_with('-');
    take_one_of(text, "+-");
    if (take_digits(text, &exponent) == 0 || exponent > 400) return std::nullopt;
    decimals += static_cast<int64_t>(is_negative ? exponent : -exponent);
  }
  for (; decimals > 0; --decimals) number /= 10;
  for (; decimals < 0; ++decimals) number *= 10;
  return number;
}

}  // namespace size_detail

// In bytes, not rounded, as a rate needs it. Nothing: the text is not a size.
inline std::optional<long double> parse_fractional_size(std::string_view text) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"B", 1},     {"kB", 1e3},     {"KB", 1e3},     {"MB", 1e6},     {"GB", 1e9},
      {"TB", 1e12}, {"KiB", 0x1p10}, {"MiB", 0x1p20}, {"GiB", 0x1p30}, {"TiB", 0x1p40}};
  text = trim_blanks(text);
  const bool is_bytes = text.find_first_not_of("0123456789") == std::string_view::npos;
  const std::optional<long double> number = size_detail::take_number(&text);
  if (!number || is_bytes) return number;
  for (const auto& [name, bytes] : kUnits)
    if (trim_blanks(text) == name) return *number * bytes;
  return std::nullopt;
}

// Rounded to a byte. Nothing: the text is not a size, or it is 2^64 or more.
inline std::optional<uint64_t> parse_size(std::string_view text) {
  const std::optional<long double> bytes = parse_fractional_size(text);
  if (!bytes || *bytes >= 0x1p64L) return std::nullopt;
  const auto whole = static_cast<uint64_t>(*bytes);
  return whole + (whole != UINT64_MAX && *bytes - static_cast<long double>(whole) >= 0.5L ? 1 : 0);
}

}  // namespace quorate::plugin
