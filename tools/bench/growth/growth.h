// The command `growth`: a store's whole life at one size and at ten times that.
#pragma once

#include <string>

#include "flags.h"
#include "growth/life.h"

namespace quorate::bench {

Command growth_command();
// Returns the exit status.
int run_growth(const Arguments& arguments);

// What has grown faster than the job, as in "CPU, stall". Empty: nothing.
std::string marks_of(const StepCost& small, const StepCost& large);

}  // namespace quorate::bench
