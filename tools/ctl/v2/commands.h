// The commands of quoratectl under ETCDCTL_API=2. Output and exit codes are those of etcdctl 3.4.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::v2 {

const Program& program();

}  // namespace quorate::ctl::v2
