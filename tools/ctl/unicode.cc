#include "tools/ctl/unicode.h"

#include <algorithm>
#include <boost/locale/utf.hpp>

namespace quorate::ctl {

using Utf8 = boost::locale::utf::utf_traits<char>;

Rune first_rune(std::string_view text) {
  const char* next = text.begin();
  const uint32_t value = Utf8::decode(next, text.end());
  if (!boost::locale::utf::is_valid_codepoint(value)) return {};
  return {value, static_cast<size_t>(next - text.begin())};
}

void append_rune(std::string* out, uint32_t value) { Utf8::encode(value, std::back_inserter(*out)); }

bool is_printable(uint32_t value) {
  if (value < 0x7f) return value >= ' ';
  constexpr std::pair<uint32_t, uint32_t> kHidden[] = {
      {0x7f, 0xa0},     {0xad, 0xad},     {0x61c, 0x61c},     {0x1680, 0x1680}, {0x2000, 0x200f},
      {0x2028, 0x202f}, {0x205f, 0x206f}, {0x3000, 0x3000},   {0xe000, 0xf8ff}, {0xfeff, 0xfeff},
      {0xfff0, 0xfffb}, {0xfffe, 0xffff}, {0xe0000, 0x10ffff}};
  return std::none_of(std::begin(kHidden), std::end(kHidden),
                      [&](const auto& range) { return value >= range.first && value <= range.second; });
}

size_t find_non_text(std::string_view bytes) {
  for (size_t at = 0; at < bytes.size();) {
    if (static_cast<signed char>(bytes[at]) > 0) {
      ++at;
      continue;
    }
    const Rune rune = first_rune(bytes.substr(at));
    if (rune.value == 0) return at;
    at += rune.size;
  }
  return bytes.npos;
}

}  // namespace quorate::ctl
