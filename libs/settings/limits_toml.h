// The text of --limits-file. Its schema is in docs/reference/load.md. [thread-safe]
#pragma once

#include <string>

#include "quorate/caller_limits.h"
#include "quorate/plugin/base.h"

namespace quorate::host {

// invalid: the text names `file`, the line and the cure, and *out is unchanged.
plugin::Status parse_limits(const std::string& text, const std::string& file, CallerLimits* out);

}  // namespace quorate::host
