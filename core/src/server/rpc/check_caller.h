// The leader's check of a request that another member makes for a client. relay.cc implements it.
//
// [loop]
#pragma once

#include "server/rpc/call.h"

namespace quorate::server {

struct AskCall;

// At the leader: checks the caller of an Ask as if it had sent `request` here. `done` may run before this
// returns. A member's own question has no caller, and is allowed.
void check_caller(ServiceContext& context, const AskCall& ask, api::MethodId method, plugin::Buffer request,
                  UniqueFunction<void(const std::optional<api::RpcError>&)> done);

}  // namespace quorate::server
