// Text as etcdctl reads and writes it: Go's quoting, durations and sizes, and tables.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>
#include "base/strings.h"
#include "libs/command_line/columns.h"
#include "tools/common/hex.h"

namespace quorate::ctl {

// In double quotes, as Go's %q. The result is one line of printable characters.
std::string go_quote(std::string_view text);
// Removes a string in double quotes or backquotes from the front of `text` and returns its value.
std::optional<std::string> take_quoted(std::string_view* text);
// Splits a line at blanks, except inside single or double quotes. Nothing if a quoted word is malformed.
std::optional<std::vector<std::string>> split_words(std::string_view line);

// A JSON string, escaped as Go's encoding/json does.
std::string json_quote(std::string_view text);
std::string base64(std::string_view bytes);

using tools::hex;
// The whole text as a number, or nothing.
std::optional<int64_t> to_int(std::string_view text, int base = 10);
std::optional<uint64_t> to_uint(std::string_view text, int base = 10);

std::string format_duration(std::chrono::nanoseconds duration);  // 1.5ms, 2m3s
std::string format_bytes(uint64_t bytes);                        // 25 kB, 2.1 GB
std::string format_quota(uint64_t bytes);  // in the unit that it was set in: 2 GiB, 500 MB
std::string format_fixed(double number, int decimals);

using command_line::columns_of;

using Row = std::vector<std::string>;
// A box with centred headings and right-aligned cells.
std::string format_table(const Row& headings, const std::vector<Row>& rows);

}  // namespace quorate::ctl
