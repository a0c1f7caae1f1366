// The changes that turn one set of users and roles into another, in a safe order. No I/O.
#pragma once

#include <string>
#include <vector>

#include "tools/ctl/access/state.h"

namespace quorate::ctl::access_control {

// One call of the API. It raises the auth revision by one.
struct Step {
  enum Kind { kAddUser, kDeleteUser, kAddRole, kDeleteRole, kGrantRole, kRevokeRole, kPermit, kForbid };

  Kind kind = kAddUser;
  std::string user{}, role{};
  Range range{};           // of kPermit and kForbid
  Allow allow = kNothing;  // of kPermit, which replaces what the role allows for that range
};

// The steps of a stage may run in any order, or at once. A stage must be complete before the next begins.
using Stage = std::vector<Step>;

// The state that applying `file` leads to. With `prunes`, that is the file itself; otherwise the users and
// roles that it does not list stay. Throws Failure if pruning would take the rights of an administrator or
// of a service that the file does not mention.
State target_of(const State& current, State file, bool prunes);

// Wherever the plan stops, nobody has a right that neither state gives, and a new plan completes the work.
// If the user `caller` loses the role root, that is the last step. No stage is empty.
std::vector<Stage> make_plan(const State& current, const State& target, const std::string& caller);

size_t count_steps(const std::vector<Stage>& plan);

}  // namespace quorate::ctl::access_control
