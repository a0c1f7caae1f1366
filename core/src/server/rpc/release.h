// Recognizes a request that gives up a lock or an election. A limit never refuses one, because other clients
// wait for it. [loop]
#pragma once

#include "server/rpc/call_usage.h"

namespace quorate::server {

class ReplicatedState;

// Whether it only deletes single keys that have a lease or a TTL. An absent key counts too: this member may
// not have applied its creation yet. REQUIRES: `usage` is CallUsage::Refusable::kUnlessRelease.
bool is_release(const ReplicatedState& state, api::MethodId method, const CallUsage& usage);

}  // namespace quorate::server
