// `quoratectl setup`: writes the files of a secured cluster.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::setup {

Command command();

}  // namespace quorate::ctl::setup
