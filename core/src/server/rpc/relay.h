// Calls that a member cannot carry out, since its disk has no room and it does not learn what is committed:
// the leader does it, and the member passes the answer on. And calls that the leader only authorizes, since
// the member's users and roles may be stale. Both carry their caller.
//
// [loop]
#pragma once

#include "server/rpc/call.h"
#include "server/rpc/check_caller.h"
#include "server/rpc/proxied_response.h"

namespace quorate::peer {
struct Request;
}

namespace quorate::server {

class ServiceContext;

// At the member, which is not the leader. Answers the call. `timeout_ns` 0: that of a request.
void relay(plugin::Ref<UnaryCall> call, uint64_t timeout_ns = 0);
// At the leader.
void carry_out(ServiceContext& context, ProxiedResponses& responses, const peer::Request& request,
               UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer);

// ---- Authorization by the leader

struct Decision {
  std::optional<api::RpcError> denial;
  std::shared_ptr<const auth::Identity> identity;  // null: anonymous, or authentication is disabled
};

// At the member. `with_identity`: the leader goes by the call's identity and not by its credentials. `done`
// gets none if the leader has not decided within an election timeout.
void request_decision(Call& call, bool with_identity, const plugin::Buffer& request,
                      UniqueFunction<void(std::optional<Decision>)> done);
// At the leader.
void give_decision(ServiceContext& context, const peer::Request& request,
                   UniqueFunction<void(const api::RpcError&, plugin::Buffer)> answer);

}  // namespace quorate::server
