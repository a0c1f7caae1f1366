#include "tools/ctl/text.h"

#include <algorithm>
#include <cmath>
#include <cstdio>

#include "base/numbers.h"
#include "base/time_text.h"
#include "quorate/plugin/base64.h"
#include "tools/ctl/unicode.h"
#include "wire/go_json.h"

namespace quorate::ctl {
namespace {

constexpr std::string_view kBlanks = " \t\r\n";
// Control characters, and the letters that stand for them after a backslash.
constexpr std::string_view kEscaped = "\a\b\f\n\r\t\v\\\"", kEscapes = "abfnrtv\\\"";

// Removes what follows a backslash from `text`, and appends its value.
bool take_escape(std::string_view* text, std::string* out) {
  if (text->empty()) return false;
  const char kind = text->front();
  if (const size_t at = kEscapes.find(kind); at != kEscapes.npos) {
    out->push_back(kEscaped[at]);
    text->remove_prefix(1);
    return true;
  }
  const bool is_unicode = kind == 'u' || kind == 'U', is_octal = !is_unicode && kind != 'x';
  const size_t digits = is_octal ? 3 : kind == 'x' ? 2 : kind == 'u' ? 4 : 8;
  if (!is_octal) text->remove_prefix(1);
  const std::optional<uint64_t> value = to_uint(text->substr(0, digits), is_octal ? 8 : 16);
  if (text->size() < digits || !value || *value > (is_unicode ? 0x10ffffu : 0xffu)) return false;
  text->remove_prefix(digits);
  if (is_unicode)
    append_rune(out, static_cast<uint32_t>(*value));
  else
    out->push_back(static_cast<char>(*value));
  return true;
}

template <typename Number>
std::optional<Number> to_number(std::string_view text, int base) {
  if (text.starts_with('+')) text.remove_prefix(1);
  Number number = 0;
  return parse_number(text, &number, base) ? std::optional(number) : std::nullopt;
}

}  // namespace

std::string go_quote(std::string_view text) {
  std::string out = "\"";
  while (!text.empty()) {
    const Rune rune = first_rune(text);
    if (const size_t at = kEscaped.find(text[0]); at != kEscaped.npos)
      out.append({'\\', kEscapes[at]});
    else if (rune.size != 0 && is_printable(rune.value))
      out.append(text.substr(0, rune.size));
    else if (rune.size <= 1)
      out.append("\\x").append(hex(static_cast<unsigned char>(text[0]), 2));
    else
      out.append(rune.size < 4 ? "\\u" : "\\U").append(hex(rune.value, rune.size < 4 ? 4 : 8));
    text.remove_prefix(std::max<size_t>(rune.size, 1));
  }
  return out + '"';
}

std::optional<std::string> take_quoted(std::string_view* text) {
  if (!text->starts_with('"') && !text->starts_with('`')) return std::nullopt;
  const char quote = text->front();
  std::string out;
  for (text->remove_prefix(1); !text->empty();) {
    const char c = text->front();
    text->remove_prefix(1);
    if (c == quote) return out;
    if (c != '\\' || quote == '`')
      out.push_back(c);
    else if (!take_escape(text, &out))
      break;
  }
  return std::nullopt;
}

std::optional<std::vector<std::string>> split_words(std::string_view line) {
  std::vector<std::string> words;
  for (line = trimmed(line); !line.empty(); line = trimmed(line)) {
    if (line[0] == '"') {
      std::optional<std::string> word = take_quoted(&line);
      if (!word) return std::nullopt;
      words.push_back(std::move(*word));
    } else if (line[0] == '\'') {
      const size_t end = line.find('\'', 1);
      if (end == line.npos) return std::nullopt;
      words.emplace_back(line.substr(1, end - 1));
      line.remove_prefix(end + 1);
    } else {
      words.emplace_back(line.substr(0, line.find_first_of(kBlanks)));
      line.remove_prefix(words.back().size());
    }
  }
  return words;
}

std::string json_quote(std::string_view text) {
  std::string out;
  wire::append_go_json_string(text, wire::GoJson::kEtcdctl, &out);
  return out;
}

std::string base64(std::string_view bytes) {
  std::string out;
  plugin::append_base64(bytes, &out);
  return out;
}

std::optional<int64_t> to_int(std::string_view text, int base) { return to_number<int64_t>(text, base); }
std::optional<uint64_t> to_uint(std::string_view text, int base) { return to_number<uint64_t>(text, base); }

std::string format_duration(std::chrono::nanoseconds duration) {
  return go_duration(std::max<int64_t>(duration.count(), 0));
}

std::string format_bytes(uint64_t bytes) {
  if (bytes < 10) return std::to_string(bytes) + " B";
  constexpr const char* kUnits[] = {" B", " kB", " MB", " GB", " TB", " PB", " EB"};
  size_t unit = 0;
  auto size = static_cast<double>(bytes);
  for (; size >= 1000; size /= 1000) ++unit;
  size = std::round(size * 10) / 10;
  return format_fixed(size, size < 10 ? 1 : 0) + kUnits[unit];
}

std::string format_quota(uint64_t bytes) {
  constexpr uint64_t kMiB = 1u << 20, kGiB = 1u << 30;
  if (bytes == 0 || bytes % kMiB != 0) return format_bytes(bytes);
  return bytes % kGiB == 0 ? std::to_string(bytes / kGiB) + " GiB" : std::to_string(bytes / kMiB) + " MiB";
}

std::string format_fixed(double number, int decimals) {
  char text[64];
  snprintf(text, sizeof text, "%.*f", decimals, number);
  return text;
}

std::string format_table(const Row& headings, const std::vector<Row>& rows) {
  std::vector<size_t> widths(headings.size());
  for (size_t i = 0; i < widths.size(); ++i) {
    widths[i] = columns_of(headings[i]);
    for (const Row& row : rows) widths[i] = std::max(widths[i], columns_of(trimmed(row[i])));
  }
  std::string out;
  const auto rule = [&](const char* left, const char* middle, const char* right) {
    for (size_t i = 0; i < widths.size(); ++i) {
      out += i == 0 ? left : middle;
      for (size_t n = 0; n < widths[i] + 2; ++n) out += "─";
    }
    out.append(right).append("\n");
  };
  const auto cells = [&](const Row& row, bool centred) {
    for (size_t i = 0; i < widths.size(); ++i) {
      const std::string_view cell = trimmed(row[i]);
      const size_t padding = widths[i] - columns_of(cell), left = centred ? padding / 2 : padding;
      out.append("│").append(left + 1, ' ').append(cell).append(padding - left + 1, ' ');
    }
    out += "│\n";
  };
  rule("┌", "┬", "┐");
  cells(headings, true);
  if (!rows.empty()) rule("├", "┼", "┤");
  for (const Row& row : rows) cells(row, false);
  rule("└", "┴", "┘");
  return out;
}

}  // namespace quorate::ctl
