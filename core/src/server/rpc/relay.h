// Calls that a member cannot carry out, since its disk has no room and it does not learn what is committed:
// the leader does it, and the member passes the answer on.
//
// [loop]
#pragma once

#include "server/rpc/call.h"

namespace quorate::peer {
struct Request;
}

namespace quorate::server {

class ServiceContext;

bool can_be_proxied(const api::Method& method);
// At the member, which is not the leader. Answers the call.
void relay(plugin::Ref<UnaryCall> call);
// At the leader.
void carry_out(ServiceContext& context, const peer::Request& request,
               UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer);

}  // namespace quorate::server
