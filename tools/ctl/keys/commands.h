// `quoratectl ls`, `export` and `import`. They use only etcd's API.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::keys {

Command ls_command();
Command export_command();
Command import_command();

}  // namespace quorate::ctl::keys
