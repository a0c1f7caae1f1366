#include "tools/ctl/keys/input.h"

#include <boost/locale/encoding_utf.hpp>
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

// `bytes` begin with a byte order mark.
std::string from_utf16(std::string_view bytes, const std::string& path) try {
  std::u16string units(bytes.size() / 2, 0);
  std::memcpy(units.data(), bytes.data(), 2 * units.size());
  if (units[0] != 0xfeff)
    for (char16_t& unit : units) unit = __builtin_bswap16(unit);
  if (bytes.size() % 2 != 0) throw boost::locale::conv::conversion_error();
  return boost::locale::conv::utf_to_utf<char>(units, boost::locale::conv::stop);
} catch (const boost::locale::conv::conversion_error&) {
  throw Failure(kInvalidInput, "cannot read " + go_quote(path) +
                                   ": its UTF-16 is cut off or damaged; copy it again, or save it as UTF-8");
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
  if (text.starts_with("\xfe\xff") || text.starts_with("\xff\xfe")) text = from_utf16(text, path);
  size_t size = 0;
  for (size_t at = text.starts_with("\xef\xbb\xbf") ? 3 : 0; at < text.size(); ++at) {
    if (text[at] != '\r' || text[at + 1] != '\n') text[size++] = text[at] == '\r' ? '\n' : text[at];
  }
  text.resize(size);
  if (const size_t at = find_non_text(text); at != text.npos)
    throw InputError(
        place_after({text.data(), at}),
        "this is not a valid character; save the file as UTF-8, or as UTF-16 with a byte order mark");
  return text;
}

}  // namespace quorate::ctl::keys
