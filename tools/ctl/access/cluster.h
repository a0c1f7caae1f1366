// Reads and changes a cluster's users and roles, with only etcd's API. Errors are thrown as Failure.
#pragma once

#include <optional>

#include "tools/ctl/access/plan.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::access_control {

struct Listing {
  State state;
  std::optional<uint64_t> revision;  // the auth revision; etcd 3.4 does not report it
  bool is_auth_off = false;
};

// The users and roles of one moment. Fails if they keep changing.
Listing list_access(const Context& context);

// Runs a plan that was made from `start`, and checks that it has led to `target`. Stops as soon as the auth
// revision shows a change by another client. Returns the last revision that it has seen.
std::optional<uint64_t> run_plan(const Context& context, const Listing& start, const State& target,
                                 const std::vector<Stage>& plan);

}  // namespace quorate::ctl::access_control
