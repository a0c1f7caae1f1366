#include "tools/ctl/keys/encoder.h"

#include <algorithm>

#include "quorate/plugin/json_string.h"
#include "tools/ctl/text.h"
#include "tools/ctl/unicode.h"

namespace quorate::ctl::keys {
namespace {

bool includes(std::string_view text, std::string_view part) { return text.find(part) != text.npos; }

// The size of the beginning of `text` that is printable or in `allowed`.
size_t printable_size(std::string_view text, std::string_view allowed = "") {
  size_t at = 0;
  while (at < text.size()) {
    if (text[at] >= ' ' && text[at] <= '~') {
      ++at;
      continue;
    }
    const Rune rune = first_rune(text.substr(at));
    if (!is_printable(rune.value) && allowed.find(text[at]) == allowed.npos) break;
    at += rune.size;
  }
  return at;
}

std::string json_scalar(std::string_view bytes) {
  std::string quoted, out;
  if (find_non_text(bytes) == bytes.npos)
    plugin::append_json_string(bytes, &quoted);
  else
    plugin::append_json_string(std::string(kBinaryPrefix) + base64(bytes), &quoted);
  // JSON allows characters that terminals obey, such as U+009B.
  const auto escape = [&](uint32_t unit) { out.append("\\u").append(hex(unit, 4)); };
  for (std::string_view rest = quoted;;) {
    const size_t size = printable_size(rest);
    out += rest.substr(0, size);
    if (size == rest.size()) return out;
    const Rune rune = first_rune(rest.substr(size));
    if (rune.value > 0xffff) escape(0xd800 + ((rune.value - 0x10000) >> 10));
    escape(rune.value > 0xffff ? 0xdc00 + (rune.value & 0x3ff) : rune.value);
    rest.remove_prefix(size + rune.size);
  }
}

// Whether other YAML readers, too, take this printable text for a string when it has no quotes.
bool can_be_plain(std::string_view text) {
  constexpr std::string_view kWords[] = {"Y", "N", "YES", "NO", "ON", "OFF", "TRUE", "FALSE", "NULL"};
  const std::string start = upper_case(text.substr(0, 6));
  if (text.empty() || std::ranges::count(kWords, start) != 0) return false;
  const auto first = static_cast<unsigned char>(start[0]);
  return (first == '/' || (first >= 'A' && first <= 'Z') || first >= 0x80) && !text.ends_with(' ') &&
         !text.ends_with(':') && !includes(text, ": ") && !includes(text, " #");
}

std::string yaml_scalar(std::string_view bytes, bool may_be_plain = true) {
  if (printable_size(bytes) != bytes.size()) {
    // For valid UTF-8, Go's escapes are also YAML's.
    return find_non_text(bytes) == bytes.npos ? go_quote(bytes) : "!!binary " + base64(bytes);
  }
  if (may_be_plain && can_be_plain(bytes)) return std::string(bytes);
  if (!includes(bytes, "\"") && !includes(bytes, "\\")) return std::string("\"").append(bytes) + '"';
  std::string out = "'";
  for (const char c : bytes) out.append(c == '\'' ? 2 : 1, c);
  return out + "'";
}

// Lines stay lines, unless they have blanks that an editor might strip.
std::string yaml_value(std::string_view bytes) {
  const std::string_view lines = bytes.substr(0, bytes.size() - (bytes.ends_with('\n') ? 1 : 0));
  if (!includes(lines, "\n") || trimmed(lines) != lines || includes(lines, " \n") ||
      includes(lines, "\t\n") || printable_size(lines, "\n\t") != lines.size())
    return yaml_scalar(bytes);
  std::string out = bytes.ends_with('\n') ? "|" : "|-";
  for (const std::string& line : split(lines, '\n')) out.append(line.empty() ? "\n" : "\n  ").append(line);
  return out;
}

}  // namespace

std::string yaml_flow_scalar(std::string_view bytes) {
  return yaml_scalar(bytes, bytes.find_first_of(",:?[]{}") == bytes.npos);
}

Encoder::Encoder(Syntax syntax, Output output)
    : syntax_(syntax),
      output_(std::move(output)),
      buffer_(syntax == kJson ? "{" : std::string(kOpeningMarker) + "\n") {}

void Encoder::add(std::string_view key, std::string_view value) {
  constexpr size_t kBufferBytes = 64 << 10;
  if (syntax_ == kJson) {
    buffer_.append(is_empty_ ? "\n  " : ",\n  ")
        .append(json_scalar(key))
        .append(": ")
        .append(json_scalar(value));
  } else {
    const std::string name = yaml_scalar(key);
    buffer_ += name.size() > kMaxImplicitKey ? "? " + name + "\n" : name;
    buffer_.append(": ").append(yaml_value(value)).append("\n");
  }
  is_empty_ = false;
  if (buffer_.size() < kBufferBytes) return;
  output_(buffer_);
  buffer_.clear();
}

void Encoder::finish() {
  if (syntax_ == kJson)
    buffer_ += "\n}\n";
  else
    buffer_.append(is_empty_ ? "{}\n" : "").append(kClosingMarker).append("\n");
  output_(buffer_);
}

}  // namespace quorate::ctl::keys
