// The one entrance for calls, whether they come from a client, a peer or the node itself: decides whether a
// call is served now, is authorized and is within its caller's limits, and passes it to the handler of its
// method.
//
// [loop]
#pragma once

#include <optional>

#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/replication/proxyable.h"
#include "server/rpc/call.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

using Handler = void (*)(ServiceContext&, plugin::Ref<UnaryCall>);

// `unary` serves every unary method, and `stream` every other.
struct HandlerTable {
  Handler (*unary)(api::MethodId);
  plugin::StreamReader* (*stream)(const NewCall&);
};

// The error for a watch on a member that cannot follow the log: its events would come late or never.
api::RpcError member_is_behind();
// The error for calls to a member whose state is invalid. The condition passes and other members may serve,
// so it is Unavailable, on which clients retry elsewhere.
api::RpcError member_is_repairing();
api::RpcError member_awaits_root();
// The error for a read of the empty state that a new member has until it gets the cluster's.
api::RpcError member_has_no_data();

class Dispatcher {
 public:
  struct Parts {
    const MemberEnv& env;
    const MemberStatus& status;
    const ReplicatedState& state;
    const Late<raft::RaftCore>& raft;
    const Late<MemberHealth>& member_health;
    Late<Cluster>& cluster;
  };
  Dispatcher(const Parts& parts, ServiceContext& context, HandlerTable handlers)
      : parts_(parts), context_(context), handlers_(handlers) {}

  // A call from a transport. The contract is that of plugin::CallHandler::on_call.
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer, plugin::StreamReader** out);
  // The same for a call whose caller is known.
  void admit(const plugin::CallInfo& info, Caller caller, plugin::ServerWriter* writer,
             plugin::StreamReader** out);
  // The request of a unary call has arrived.
  void dispatch(plugin::Ref<UnaryCall> call);
  // A message of a stream has arrived. Ends in StreamCall::on_decided(), unless the call ends first.
  void dispatch(StreamCall& call, plugin::Buffer message);

 private:
  std::optional<api::RpcError> refusal(const plugin::CallInfo& info, const api::Method* method,
                                       bool from_peer) const;
  // Every request that has an effect passes one of these two, and with them the limits.
  void serve(plugin::Ref<UnaryCall> call, Handler handler);
  void serve(StreamCall& call, plugin::Buffer message, const ProxyableResult& decided);
  void within_limits(plugin::Ref<Call> call, plugin::Buffer request, CallUsage* usage,
                     UniqueFunction<void(const std::optional<api::RpcError>&)> done);

  const Parts parts_;
  ServiceContext& context_;
  const HandlerTable handlers_;
};

}  // namespace quorate::server
