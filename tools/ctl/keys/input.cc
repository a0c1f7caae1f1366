#include "tools/ctl/keys/input.h"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"
#include "tools/ctl/unicode.h"

namespace quorate::ctl::keys {
namespace {

std::string read_bytes(const std::string& path) {
  constexpr uint64_t kMaxBytes = uint64_t{4} << 30;
  constexpr int kIoError = 6;
  const auto failure = [&](int code, const char* cause) {
    return Failure(code, "cannot read " + go_quote(path) + ": " + cause);
  };
  const std::unique_ptr<FILE, int (*)(FILE*)> opened(path == "-" ? nullptr : fopen(path.c_str(), "re"),
                                                     fclose);
  FILE* const file = path == "-" ? stdin : opened.get();
  if (file == nullptr) throw failure(kError, strerror(errno));
  std::string bytes;
  char block[16384];
  while (const size_t size = fread(block, 1, sizeof block, file)) {
    // Not even UTF-16 has three zeros in a row.
    if (bytes.empty() && memmem(block, size, "\0\0\0", 3) != nullptr)
      throw InputError({},
                       "this is not UTF-8 or UTF-16; if it is a snapshot, give it to `export --from` first");
    if (bytes.size() + size > kMaxBytes)
      throw failure(kInvalidInput, "it has over 4 GiB; split it by prefix");
    bytes.append(block, size);
  }
  if (ferror(file) != 0) throw failure(opened ? int{kError} : kIoError, strerror(errno));
  return bytes;
}

// A lone surrogate becomes invalid UTF-8.
std::string from_utf16(std::string_view bytes, bool is_big_endian) {
  const auto unit = [&](size_t at) -> uint32_t {
    const uint8_t first = bytes[at], second = bytes[at + 1];
    return is_big_endian ? first << 8 | second : second << 8 | first;
  };
  std::string text;
  for (size_t at = 0; at + 1 < bytes.size(); at += 2) {
    uint32_t value = unit(at);
    if ((value & 0xfc00) == 0xd800 && at + 3 < bytes.size() && (unit(at + 2) & 0xfc00) == 0xdc00) {
      at += 2;
      value = 0x10000 + ((value & 0x3ff) << 10 | (unit(at) & 0x3ff));
    }
    append_rune(&text, value);
  }
  if (bytes.size() % 2 != 0)
    throw InputError(place_after(text), "the file is cut off within a character; copy it again");
  return text;
}

}  // namespace

void Place::advance(std::string_view text) {
  for (const char c : text) {
    if (c == '\n')
      *this = {line + 1, 1};
    else if ((c & 0xc0) != 0x80)
      ++column;
  }
}

Place place_after(std::string_view text) {
  Place place;
  place.advance(text);
  return place;
}

InputError::InputError(Place place, const std::string& problem)
    : std::runtime_error("line " + std::to_string(place.line) + ", column " + std::to_string(place.column) +
                         ": " + problem) {}

std::string read_input(const std::string& path) {
  std::string text = read_bytes(path);
  const bool is_big_endian = text.starts_with("\xfe\xff") || text.starts_with('\0');
  if (is_big_endian || text.starts_with("\xff\xfe") || (text.size() > 1 && text[1] == 0))
    text = from_utf16(text, is_big_endian);
  size_t size = 0;
  for (size_t at = text.starts_with("\xef\xbb\xbf") ? 3 : 0; at < text.size(); ++at) {
    if (text[at] != '\r' || text[at + 1] != '\n') text[size++] = text[at] == '\r' ? '\n' : text[at];
  }
  text.resize(size);
  if (const size_t at = find_non_text(text); at != text.npos)
    throw InputError(place_after({text.data(), at}), "this is not a valid character; save the file as UTF-8");
  return text;
}

}  // namespace quorate::ctl::keys
