#include "tools/check/watch/decodings.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <numeric>

namespace quorate::check {
namespace {

// Each returns the value of a digit, or -1.
int in_range(char c, char first, char last, int value) {
  return c >= first && c <= last ? c - first + value : -1;
}
int hex_value(char c) {
  return std::max({in_range(c, '0', '9', 0), in_range(c, 'a', 'f', 10), in_range(c, 'A', 'F', 10)});
}
int base32_value(char c) {
  return std::max({in_range(c, 'A', 'Z', 0), in_range(c, 'a', 'z', 0), in_range(c, '2', '7', 26)});
}
int base64_value(char c) {
  if (c == '+' || c == '-') return 62;
  if (c == '/' || c == '_') return 63;
  return std::max({in_range(c, 'A', 'Z', 0), in_range(c, 'a', 'z', 26), in_range(c, '0', '9', 52)});
}

// Takes the first character or escape sequence off a text that is not empty.
char take_character(std::string_view* text) {
  for (const std::string_view prefix : {"%", "\\x", "\\u00"}) {
    if (!text->starts_with(prefix) || text->size() < prefix.size() + 2) continue;
    const int high = hex_value((*text)[prefix.size()]), low = hex_value((*text)[prefix.size() + 1]);
    if (high < 0 || low < 0) continue;
    text->remove_prefix(prefix.size() + 2);
    return static_cast<char>(high * 16 + low);
  }
  const bool is_escape = text->size() > 1 && text->front() == '\\';
  const char c = (*text)[is_escape ? 1 : 0];
  text->remove_prefix(is_escape ? 2 : 1);
  const size_t control = is_escape ? std::string_view("nrt").find(c) : std::string_view::npos;
  return control == std::string_view::npos ? c : "\n\r\t"[control];
}

std::string unescaped(std::string_view text) {
  std::string bytes;
  while (!text.empty()) bytes += take_character(&text);
  return bytes;
}

// Skips whatever is no digit, such as separators and line breaks.
void add_alignments(std::string_view text, int bits, int (*value_of)(char), const char* form,
                    std::vector<Decoding>* out) {
  std::vector<uint8_t> digits;
  for (size_t at = 0; at < text.size(); ++at) {
    const bool is_hex_prefix = bits == 4 && text.substr(at, 2) == "0x";
    if (const int value = value_of(text[at]); value >= 0 && !is_hex_prefix) digits.push_back(value);
  }
  for (int first = 0; first < 8 / std::gcd(8, bits); ++first) {
    std::string bytes;
    uint32_t pending = 0, pending_bits = 0;
    for (size_t at = first; at < digits.size(); ++at) {
      pending = pending << bits | digits[at];
      pending_bits += bits;
      if (pending_bits < 8) continue;
      pending_bits -= 8;
      bytes += static_cast<char>(pending >> pending_bits);
    }
    out->push_back({form, std::move(bytes)});
  }
}

// As Go and Rust print bytes: [112 119].
std::string from_decimals(std::string_view text) {
  std::string bytes;
  for (const char *at = text.data(), *end = at + text.size(); at < end;) {
    uint8_t byte = 0;
    const auto [next, error] = std::from_chars(at, end, byte);
    if (error == std::errc()) bytes += static_cast<char>(byte);
    at = std::max(next, at + 1);
  }
  return bytes;
}

}  // namespace

std::vector<Decoding> decodings_of(std::string_view text) {
  // Twice, for a quoted text or a URL within JSON.
  const std::string once = unescaped(text), plain = unescaped(once);
  std::string form_field = once;
  std::ranges::replace(form_field, '+', ' ');
  std::vector<Decoding> all = {{"", std::string(text)}, {" as decimal bytes", from_decimals(plain)}};
  for (const std::string& bytes : {once, plain, form_field})
    if (bytes != text) all.push_back({" with escapes", bytes});
  add_alignments(plain, 4, hex_value, " in hexadecimal", &all);
  add_alignments(plain, 5, base32_value, " in base32", &all);
  add_alignments(plain, 6, base64_value, " in base64", &all);
  return all;
}

}  // namespace quorate::check
