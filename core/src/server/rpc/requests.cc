#include "server/rpc/requests.h"

#include <utility>

#include "server/rpc/own_call.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "server/state/entry_kinds.h"
#include "wire/primitive.h"

namespace quorate::server {
namespace {

// etcd compares --max-request-bytes with what it would propose: the request as one field of a message whose
// other field holds an id that begins with the last bytes of the member's.
uint64_t proposed_size(size_t request, uint64_t member) {
  const size_t id = wire::varint_field_size(1, member << 48 | uint64_t{1} << 47);
  return wire::bytes_field_size(100, id) + wire::bytes_field_size(4, request);
}

Waiter outcome_waiter(const plugin::Ref<UnaryCall>& call, OnApplied applied) {
  if (!applied) return [call](Outcome& outcome) { call->on_outcome(outcome); };
  return [call, applied = std::move(applied)](Outcome& outcome) mutable {
    if (!outcome.error) applied(outcome);
    call->on_outcome(outcome);
  };
}

}  // namespace

void Requests::propose(EntryKind kind, plugin::Ref<UnaryCall> call, OnOutcome respond) {
  plugin::Buffer request = call->message();
  propose(kind, std::move(request), std::move(call), std::move(respond));
}

void Requests::propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call,
                       OnOutcome respond) {
  if (proposed_size(request.size(), membership_.self) > max_request_bytes(env_.options, call->caller()))
    return call->finish(api::rpc_error(api::Error::kRequestTooLarge));
  const bool writes_keys = info_of(kind).route == EntryKindInfo::Route::kKeyWrite;
  router_.serve(
      std::move(call), writes_keys ? Need::kKeyWrite : Need::kOtherWrite,
      [this, kind, request = std::move(request), respond = std::move(respond)](UnaryCall& c) mutable {
        propose_here(kind, std::move(request), plugin::Ref<UnaryCall>::share(&c), std::move(respond));
      });
}

void Requests::propose_here(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call,
                            OnOutcome respond) {
  Proposals& proposals = *replication_.proposals;
  const MaybeError refusal = proposals.refusal();
  if (refusal ? *refusal == api::rpc_error(api::Error::kRequestTooManyRequests)
              : proposals.postponed().has_waiters_ahead()) {
    // The engine is behind, and usually catches up soon.
    return call->flow().retry(
        proposals.postponed(), flow::WaitReason::kEngine, api::rpc_error(api::Error::kRequestTooManyRequests),
        [this, kind, request = std::move(request), call, respond = std::move(respond)]() mutable {
          propose(kind, std::move(request), std::move(call), std::move(respond));
        });
  }
  call->enter(Step::kRaft);
  call->await_outcome(std::move(respond));
  const auto& identity = call->caller().identity;
  OnApplied applied;
  if (call->caller().origin == Caller::Origin::kInternal) applied = OwnCall::take_on_applied(call->writer());
  const bool awaits_late_outcome = static_cast<bool>(applied);
  auto error = proposals.propose(encode_entry(kind, {request.chars(), request.size()},
                                              identity ? auth::encode_identity(*identity) : std::string()),
                                 outcome_waiter(call, std::move(applied)), false,
                                 {call.get(), &call->writer(), call->connection(), call->message().data()},
                                 awaits_late_outcome);
  if (!error) return admit_next_call(*call);
  Outcome refused{.error = std::move(error)};
  call->on_outcome(refused);
}

void Requests::read_index(ReadWaiter waiter) { replication_.reads->wait(std::move(waiter)); }

// A transport lets few calls of a connection be worked on at a time. Between distant members that would limit
// its client to so many for each round trip, so small calls that wait for the cluster count against memory
// instead.
void Requests::admit_next_call(UnaryCall& call) {
  constexpr uint64_t kCallBytes = 4096;
  if (!replication_.cluster->is_distant() || call.message().size() >= kCallBytes) return;
  const size_t waiting = replication_.proposals->size() + replication_.reads->size();
  if (waiting * kCallBytes < env_.options.budget.proposals()) call.release_slot();
}

void Requests::when_applied(Index index, Task task) {
  replication_.apply_queue->when_applied(index, std::move(task));
}

bool Requests::must_refuse_streams() const { return replication_.member_health->must_refuse_streams(); }

void Requests::ask_leader(Call& call, AskCall ask, bool repeatable,
                          UniqueFunction<void(const LeaderAnswer&)> done) {
  call.enter(Step::kProxy);
  ask.caller = encode_caller(call.caller(), call.remote());
  replication_.leader_client->ask(std::move(ask), env_.now_ns() + timeout_ns(), repeatable, std::move(done));
}

void Requests::call_leader(std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                           UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done) {
  replication_.leader_client->call(method, std::move(request), env_.now_ns() + timeout_ns, std::move(done));
}

uint64_t Requests::timeout_ns() const { return env_.request_timeout_ns(); }

api::RpcError Requests::timeout_error(uint64_t since_ns) const {
  return replication_.cluster->timeout_error(since_ns);
}

}  // namespace quorate::server
