#include "libs/settings/flags_values.h"

#include <algorithm>

#include "base/numbers.h"
#include "libs/command_line/command_line.h"
#include "quorate/plugin/duration.h"
#include "quorate/plugin/size.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

std::optional<bool> parse_bool(std::string_view text) { return command_line::parse_switch(text); }

namespace {

// As Go reads them, with underscores between digits and behind the base's prefix, if there was one.
std::optional<uint64_t> parse_digits(std::string_view text, int base, bool has_prefix = true) {
  if (text.ends_with('_') || text.find("__") != text.npos || (!has_prefix && text.starts_with('_')))
    return {};
  std::string digits(text);
  std::erase(digits, '_');
  uint64_t value = 0;
  return parse_number(digits, &value, base) ? std::optional(value) : std::nullopt;
}

}  // namespace

std::optional<uint64_t> parse_unsigned(std::string_view text) {
  if (text.size() > 1 && text[0] == '0') {
    switch (text[1]) {
      case 'x':
      case 'X':
        return parse_digits(text.substr(2), 16);
      case 'b':
      case 'B':
        return parse_digits(text.substr(2), 2);
      case 'o':
      case 'O':
        return parse_digits(text.substr(2), 8);
      default:
        return parse_digits(text.substr(1), 8);
    }
  }
  return parse_digits(text, 10, false);
}

std::optional<int64_t> parse_signed(std::string_view text) {
  bool negative = !text.empty() && text[0] == '-';
  if (!text.empty() && (text[0] == '-' || text[0] == '+')) text.remove_prefix(1);
  std::optional<uint64_t> value = parse_unsigned(text);
  if (!value || *value > static_cast<uint64_t>(INT64_MAX)) return {};
  return negative ? -static_cast<int64_t>(*value) : static_cast<int64_t>(*value);
}

std::optional<int64_t> parse_duration(std::string_view text) {
  bool negative = !text.empty() && text[0] == '-';
  if (!text.empty() && (text[0] == '-' || text[0] == '+')) text.remove_prefix(1);
  std::optional<uint64_t> ns = plugin::parse_duration(text);
  if (!ns) return {};
  return negative ? -static_cast<int64_t>(*ns) : static_cast<int64_t>(*ns);
}

std::string join_list(std::vector<std::string> items) {
  std::erase(items, "");
  return join(items, ",");
}

namespace {

bool is_size(std::string_view flag) { return flag.find("-bytes") != std::string_view::npos; }

// Go's syntax comes first: 010 is 8, as in etcd.
std::string in_bytes(std::string_view size) {
  size = plugin::trim_blanks(size);
  const bool has_unit = size.ends_with('B') && !parse_unsigned(size);
  const std::optional<uint64_t> bytes = has_unit ? plugin::parse_size(size) : std::nullopt;
  return bytes ? std::to_string(*bytes) : std::string(size);
}

// Times are often written with a unit, which a numeric flag does not take.
const char* number_complaint(std::string_view flag, const char* otherwise) {
  if (is_size(flag)) return "is not a size such as 8589934592, 8GiB or 500MB";
  if (flag == "heartbeat-interval" || flag == "election-timeout")
    return "is not a number of milliseconds; write it without a unit, such as 100 for 100ms";
  if (flag == "auth-token-ttl") return "is not a number of seconds; write it without a unit, such as 300";
  return otherwise;
}

const char* complaint(const FlagRow& row, std::string_view text) {
  switch (row.type) {
    case FlagType::kBool:
      return parse_bool(text) ? nullptr : "is not true or false";
    case FlagType::kUnsigned:
      return parse_unsigned(text) ? nullptr : number_complaint(row.name, "is not a number from 0 to 2^64-1");
    case FlagType::kUnsigned32: {
      std::optional<uint64_t> value = parse_unsigned(text);
      return value && *value <= UINT32_MAX ? nullptr : "is not a number from 0 to 2^32-1";
    }
    case FlagType::kSigned:
      return parse_signed(text) ? nullptr : number_complaint(row.name, "is not a whole number of 64 bits");
    case FlagType::kDuration:
      return parse_duration(text) ? nullptr : "is not a duration such as 1h30m or 300ms";
    default:
      return nullptr;
  }
}

}  // namespace

FlagValues::FlagValues() {
  for (const FlagRow& row : kFlags) values_.push_back({row.default_text, FlagSource::kDefault, ""});
}

Status FlagValues::set(size_t index, std::string text, FlagSource source, std::string where) {
  const FlagRow& row = kFlags[index];
  std::string value = is_size(row.name) ? in_bytes(text) : text;
  if (const char* wrong = complaint(row, value); wrong != nullptr) {
    if (complaint(row, plugin::trim_blanks(value)) == nullptr)
      wrong = value.ends_with('\r')
                  ? "ends in a carriage return; save the file that sets it with Unix line ends"
                  : "begins or ends with a space or a no-break space; remove it";
    return Status(Code::kInvalid, where + ": " + in_quotes(text) + " " + wrong);
  }
  text = std::move(value);
  // As etcd: --listen-peer-urls "$URLS" with nothing in the variable is given, and changes nothing.
  if (row.type == FlagType::kUrls && text.empty()) text = values_[index].text;
  values_[index] = {std::move(text), source, std::move(where)};
  return {};
}

std::string FlagValues::where(std::string_view name) const {
  const FlagValue& value = get(name);
  const bool elsewhere = value.source == FlagSource::kEnvironment || value.source == FlagSource::kFile;
  return "--" + std::string(name) + (elsewhere ? " (" + value.where + ")" : "");
}

std::string FlagValues::with_place(std::string error) const {
  const size_t end = error.find(':');
  if (!error.starts_with("--") || end == std::string::npos) return error;
  const std::string name = error.substr(2, end - 2);
  return flag_index(name) == kNoFlag ? error : where(name) + error.substr(end);
}

bool FlagValues::boolean(std::string_view name) const { return *parse_bool(text(name)); }
uint64_t FlagValues::number(std::string_view name) const { return *parse_unsigned(text(name)); }

int64_t FlagValues::signed_number(std::string_view name) const {
  const std::string& value = text(name);
  return flag_row(name).type == FlagType::kDuration ? *parse_duration(value) : *parse_signed(value);
}

std::vector<std::string> FlagValues::list(std::string_view name) const {
  std::vector<std::string> parts = split_list(text(name));
  for (std::string& part : parts) part = std::string(trimmed(part));
  std::sort(parts.begin(), parts.end());
  parts.erase(std::unique(parts.begin(), parts.end()), parts.end());
  return parts;
}

}  // namespace quorate::host
