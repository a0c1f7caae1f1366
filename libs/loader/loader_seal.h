// Writes the checksum of a plugin into its file, where the loader compares it: a damaged file is then refused
// before anything of it runs. Part of building a plugin; `quorate plugin seal FILE...` for others.
#pragma once

#include <string>

#include "quorate/plugin/base.h"

namespace quorate::host {

// The file is replaced, unless it is sealed already; one whose checksum is another is refused, as the loader
// does. To strip symbols leaves the checksum valid. A tool that changes code or data (library paths, say)
// must come before.
plugin::Status seal_plugin(const std::string& path);

}  // namespace quorate::host
