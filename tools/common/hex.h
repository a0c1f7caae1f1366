// Lower-case hexadecimal text.
#pragma once

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::tools {

// Of the lowest four bits.
constexpr char hex_digit(uint64_t number) { return "0123456789abcdef"[number & 15]; }

// Padded on the left to `width`.
inline std::string hex(uint64_t number, size_t width = 0, char fill = '0') {
  char digits[16];
  const size_t size = std::to_chars(digits, digits + sizeof digits, number, 16).ptr - digits;
  return std::string(width > size ? width - size : 0, fill).append(digits, size);
}

}  // namespace quorate::tools
