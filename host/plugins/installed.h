// Lists the plugins in the plugin directories, for `quorate plugin list --all`.
#pragma once

#include <string>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {

// Sets *table to a line for each lib*.so in `folders`, with its name, kind, version and file. It runs no code
// of theirs. A library that is no sound plugin is left out, and the error names each such file. A folder that
// does not exist counts as empty.
plugin::Status list_installed_plugins(const std::vector<std::string>& folders, std::string* table);

}  // namespace quorate::host
