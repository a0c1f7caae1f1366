// `quoratectl backup`: continuous backup, and restore to any moment. docs/operate/continuous-backup.md has
// the procedures.
#pragma once

#include <vector>

#include "tools/ctl/command.h"

namespace quorate::ctl::archive {

// Their entries in the command table.
std::vector<Command> commands();

}  // namespace quorate::ctl::archive
