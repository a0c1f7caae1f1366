// `quoratectl restore-keys`: puts keys back into a running cluster, from its history or from a snapshot.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::restore_keys {

Command command();

}  // namespace quorate::ctl::restore_keys
