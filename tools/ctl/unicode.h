// Code points in UTF-8. [thread-safe]
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::ctl {

struct Rune {
  uint32_t value = 0;
  size_t size = 0;  // 0: the text does not start with valid UTF-8
};

// `text` must not be empty.
Rune first_rune(std::string_view text);
void append_rune(std::string* out, uint32_t value);
// False for controls, invisible characters and private use. Unlike in Go, unassigned code points print.
bool is_printable(uint32_t value);
// The offset of the first byte that is zero or invalid in UTF-8, or npos.
size_t find_non_text(std::string_view bytes);

}  // namespace quorate::ctl
