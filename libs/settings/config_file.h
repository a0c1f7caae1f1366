// Reads small files that people write.
#pragma once

#include <optional>
#include <string>

#include "quorate/plugin/base.h"

namespace quorate::host {

// The whole file, if it is of 1 MiB at most. Errors name it; not_found when it does not exist.
plugin::Status read_text_file(const std::string& path, std::string* out);
// As above, and nobody but root and this process' user may have a hand in it (see open_configuration of
// loader_file.h, also for `is_named` and *shared).
plugin::Status read_trusted_file(const std::string& path, bool is_named, std::string* out,
                                 std::string* shared);
// A file of under 64 KiB, without a byte order mark and the line ends after it. Nothing if it cannot be read.
std::optional<std::string> read_line_file(const std::string& path);

// `text` with every CR and CRLF replaced by LF. UTF-16 is left alone.
std::string with_unix_line_ends(const std::string& text);

}  // namespace quorate::host
