// Numbers from text. [thread-safe]
#pragma once

#include <charconv>
#include <string_view>

namespace quorate {

// Reads the whole text as std::from_chars() does: without blanks, a plus sign or a prefix. After false, *out
// may have changed.
template <typename Number>
bool parse_number(std::string_view text, Number* out, auto... base) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *out, base...);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace quorate
