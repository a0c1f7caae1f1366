// Which plots a comparison has.
#pragma once

#include "report/svg.h"

namespace quorate::bench {

// Only those with data.
std::vector<Plot> plots_of(const Comparison& comparison);

}  // namespace quorate::bench
