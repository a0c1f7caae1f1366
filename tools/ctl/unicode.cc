#include "tools/ctl/unicode.h"

#include <algorithm>

namespace quorate::ctl {

Rune first_rune(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text[0]);
  if (lead < 0x80) return {lead, 1};
  const size_t size = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
  if (lead < 0xc2 || lead > 0xf4 || text.size() < size) return {};
  uint32_t value = lead & (0x7fu >> size);
  for (size_t i = 1; i < size; ++i) {
    const auto next = static_cast<unsigned char>(text[i]);
    if ((next & 0xc0) != 0x80) return {};
    value = value << 6 | (next & 0x3fu);
  }
  constexpr uint32_t kMin[] = {0, 0, 0x80, 0x800, 0x10000};
  if (value < kMin[size] || value > 0x10ffff || (value >= 0xd800 && value <= 0xdfff)) return {};
  return {value, size};
}

void append_rune(std::string* out, uint32_t value) {
  const int more = value < 0x80 ? 0 : value < 0x800 ? 1 : value < 0x10000 ? 2 : 3;
  constexpr uint32_t kLead[] = {0, 0xc0, 0xe0, 0xf0};
  out->push_back(static_cast<char>(kLead[more] | value >> (6 * more)));
  for (int i = more - 1; i >= 0; --i) out->push_back(static_cast<char>(0x80 | (value >> (6 * i) & 0x3f)));
}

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
