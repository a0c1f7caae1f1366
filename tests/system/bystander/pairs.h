// Two tables, whose every pair runs beside the last release in scripts/soak.d/48-pairs. To add an operation
// or a condition, add a row to pair_operations.cc or pair_conditions.cc.
#pragma once

#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {

// Their clients call member 0.
Disturbances heavy_operations();

// It affects member 0, and lasts until that member has been restarted at the end of the run.
struct BadCondition {
  // The name of its task, whose errors mean that the condition did not take effect or the member did not
  // return.
  static constexpr char kTask[] = "condition";

  Disturbance disturbance;
  bool may_fail_operation = false;
  bool needs_root = false;
};
std::vector<BadCondition> bad_conditions();

}  // namespace quorate::test::bystander
