// Chooses the member from which a snapshot is saved.
#pragma once

#include <string>

#include "tools/ctl/context.h"

namespace quorate::ctl {

// The first of the endpoints whose member is a voter that serves a linearizable read or is sealed, and
// reports no error but a full quota. Throws Failure with `exit_code` if there is none, or if they belong to
// several clusters. Once one member is healthy, it waits at most five more seconds for the others.
std::string choose_healthy_endpoint(const Context& context, int exit_code);

// Throws Failure with `exit_code` unless the member of the only endpoint has a leader. It waits through an
// election. It reads no key, so learners, standbys and members with alarms pass.
void require_leader(const Context& member, int exit_code);

}  // namespace quorate::ctl
