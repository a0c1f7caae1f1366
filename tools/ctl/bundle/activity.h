// What the members did between the two rounds of metrics. No I/O.
#pragma once

#include <string>

#include "tools/ctl/bundle/facts.h"

namespace quorate::ctl::bundle {

// Returns a table of the main figures, and a line for each kind of call that has failed. It is empty if no
// member gave its metrics.
std::string describe_activity(const Facts& facts);

}  // namespace quorate::ctl::bundle
