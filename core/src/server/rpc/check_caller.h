// The leader's check of a request that another member makes for a client. relay.cc implements it.
//
// [loop]
#pragma once

#include "server/rpc/call.h"

namespace quorate::server {

struct AskCall;

// At the leader: checks the caller of an Ask as if it had sent `request` here. `done` may run before this
// returns. An Ask from release 0.2.0 has no caller, and is allowed: that member has checked it.
void check_caller(ServiceContext& context, const AskCall& ask, api::MethodId method, plugin::Buffer request,
                  UniqueFunction<void(const std::optional<api::RpcError>&)> done);

}  // namespace quorate::server
