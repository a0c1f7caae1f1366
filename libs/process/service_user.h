// Keeps a service user's data directory usable when root starts the node on it.
#pragma once

#include <vector>

#include "libs/settings/flags_parse.h"
#include "quorate/options.h"

namespace quorate::host {

// If the process is root and the data belongs to another user, files that the process creates from now on
// belong to that user, also if it is killed later. Root keeps its privileges. Adds a notice if it does
// anything. REQUIRES: no thread that creates files has been started; threads inherit the setting.
void create_files_as_data_owner(const NodeOptions& node, std::vector<Notice>* notices);

// Fails, naming the chown command that cures it, if the member's data holds another user's file that this
// process cannot read.
plugin::Status check_data_access(const NodeOptions& node);

}  // namespace quorate::host
