// What a handler asks of the cluster: proposals, read barriers and requests to the leader.
//
// [loop] Methods that take a call send its errors themselves, and run their callback only on success.
#pragma once

#include <optional>
#include <string_view>

#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/replication/leader_call.h"
#include "server/rpc/call.h"
#include "server/state/applier.h"

namespace quorate::server {

class CallRouter;
class Requests {
 public:
  using OnOutcome = UniqueFunction<void(UnaryCall&, Outcome&)>;
  using ReadWaiter = UniqueFunction<void(const std::optional<api::RpcError>&)>;

  Requests(const MemberEnv& env, const Membership& membership, Replication& replication, CallRouter& router)
      : env_(env), membership_(membership), replication_(replication), router_(router) {}

  // Proposes the call's request, or `request` in its place, unless the router sends the call elsewhere.
  void propose(EntryKind kind, plugin::Ref<UnaryCall> call, OnOutcome respond);
  void propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call, OnOutcome respond);

  // Runs `waiter` once everything that was committed before now is applied here.
  void read_index(ReadWaiter waiter);
  // The call begins to wait for the cluster.
  void admit_next_call(UnaryCall& call);
  // This member cannot serve, however slowly, what cannot be proxied.
  bool must_refuse_streams() const;
  // Runs `task` once the entry at `index` is applied; at once if it is.
  void when_applied(Index index, Task task);

  // Asks the leader on behalf of the call's caller, within the request timeout. See LeaderClient::ask.
  void ask_leader(Call& call, AskCall ask, bool repeatable, UniqueFunction<void(const LeaderAnswer&)> done);
  // For relay.h.
  void call_leader(std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                   UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done);

  // The server's own time limit for a request, and the error for one that began at `since_ns` and reached it.
  uint64_t timeout_ns() const;
  api::RpcError timeout_error(uint64_t since_ns) const;

 private:
  void propose_here(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call, OnOutcome respond);

  const MemberEnv& env_;
  const Membership& membership_;
  Replication& replication_;
  CallRouter& router_;
};

}  // namespace quorate::server
