// Runs plans in processes of their own, several at a time: a run that crashes is a finding like any other.
#pragma once

#include <functional>
#include <optional>

#include "simulation.h"

namespace quorate::sim {

struct Finished {
  Plan plan;
  Result result;
  double seconds = 0;  // of a processor
};

// Takes plans from `next` until it has none, and gives each result to `done`. `jobs` at a time; 0: one for
// each processor.
void run_all(const std::function<std::optional<Plan>()>& next,
             const std::function<void(const Finished&)>& done, unsigned jobs = 0);
Result run_apart(const Plan& plan);

// Leaves out of a failing plan what it does not need to fail in the same way, for so many seconds of a
// processor.
Plan shrink(const Plan& plan, const std::string& violation, double seconds);
Plan shrink(const Plan& plan, const std::function<bool(const Plan&)>& still_fails, double seconds);
// What is left of it, for people.
std::string describe(const Plan& plan);

// A plan as a file, for what a seed alone does not say.
std::string to_text(const Plan& plan);
std::optional<Plan> from_text(const std::string& text);

}  // namespace quorate::sim
