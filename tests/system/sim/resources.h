// What a member may hold of everything that it counts: a leak, or a queue that nobody bounds, ends a run.
//
// Two limits for each: what may never be exceeded, whatever goes wrong, and what is left once the cluster has
// come to rest. A run is small (some hundred writes a minute, a dozen watches), and so are the limits: no run
// comes near them, and what grows with time passes them within the minute.
#pragma once

#include <string>

#include "support/cluster_rig.h"

namespace quorate::sim {

// Empty: within its limits; or what there is too much of. REQUIRES: the member has joined.
std::string too_much(test::ClusterRig::Member& member);
std::string too_much_at_rest(test::ClusterRig::Member& member);

}  // namespace quorate::sim
