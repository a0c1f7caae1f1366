#include "base/strings.h"

#include <boost/algorithm/hex.hpp>
#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/split.hpp>

namespace quorate {
namespace {

std::string escaped_in_quotes(std::string_view text, bool only_ascii) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') out += '\\';
    const auto byte = static_cast<unsigned char>(c);
    if (byte < ' ' || byte == 0x7f || (only_ascii && byte > 0x7f))
      out.append("\\x").append(hex_bytes({&c, 1}));
    else
      out += c;
  }
  return out + '"';
}

}  // namespace

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  if (!text.empty()) boost::split(parts, text, [separator](char c) { return c == separator; });
  return parts;
}

std::string join(const std::vector<std::string>& parts, std::string_view separator) {
  return boost::join(parts, separator);
}

std::string_view trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

std::string lower_case(std::string_view text) {
  return boost::to_lower_copy(std::string(text), std::locale::classic());
}
std::string upper_case(std::string_view text) {
  return boost::to_upper_copy(std::string(text), std::locale::classic());
}

std::string hex_bytes(std::string_view bytes) { return boost::algorithm::hex_lower(std::string(bytes)); }

std::string in_quotes(std::string_view text) { return escaped_in_quotes(text, false); }

std::string bytes_in_quotes(std::string_view bytes, size_t max_bytes) {
  const std::string out = escaped_in_quotes(bytes.substr(0, max_bytes), true);
  return bytes.size() > max_bytes ? out + "...(" + std::to_string(bytes.size()) + " bytes)" : out;
}

}  // namespace quorate
