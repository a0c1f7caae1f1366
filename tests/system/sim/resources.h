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

// Ends the connections of the clients of that name, for good.
void disconnect_client(test::ClusterRig& rig, const std::string& name);
// A permit, reservation, pin or call that a running member still has. Empty: none.
std::string held_without_clients(test::ClusterRig& rig);
// A leader keeps a proxied response for 300 s if its receiver has died.
inline constexpr uint64_t kIdleWithinNs = 310'000'000'000;

}  // namespace quorate::sim
