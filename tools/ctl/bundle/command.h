// `quoratectl support-bundle`: one archive with the facts for a bug report.
#pragma once

#include "tools/ctl/command.h"

namespace quorate::ctl::bundle {

Command command();

}  // namespace quorate::ctl::bundle
