// Text that any part of the program needs. Case is that of ASCII, whatever the locale. [thread-safe]
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace quorate {

// An empty text has no parts. Other empty parts are kept.
std::vector<std::string> split(std::string_view text, char separator);
std::string join(const std::vector<std::string>& parts, std::string_view separator);
// Without the spaces, tabs and line ends around it.
std::string_view trimmed(std::string_view text);
std::string lower_case(std::string_view text);
std::string upper_case(std::string_view text);
// Two lower-case digits for each byte.
std::string hex_bytes(std::string_view bytes);
// In double quotes, with control characters escaped: for messages.
std::string in_quotes(std::string_view text);
// The same for bytes that may be no text. It escapes all but ASCII, and shows at most `max_bytes`.
std::string bytes_in_quotes(std::string_view bytes, size_t max_bytes);

}  // namespace quorate
