#include "server/rpc/requests.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/replication/replica.h"
#include "server/rpc/own_call.h"
#include "server/rpc/relay.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "wire/primitive.h"

namespace quorate::server {
namespace {

// etcd compares --max-request-bytes with what it would propose: the request as one field of a message whose
// other field holds an id that begins with the last bytes of the member's.
uint64_t proposed_size(size_t request, uint64_t member) {
  const size_t id = wire::varint_field_size(1, member << 48 | uint64_t{1} << 47);
  return wire::bytes_field_size(100, id) + wire::bytes_field_size(4, request);
}

Requests::ReadWaiter waiter_for(plugin::Ref<UnaryCall> call, Requests::Read read) {
  return [call = std::move(call), read = std::move(read)](const std::optional<api::RpcError>& error) mutable {
    if (call->ended()) return;
    if (error) return *error == member_is_behind() ? relay(std::move(call)) : call->finish(*error);
    ServiceContext& context = call->context();
    if (call->authorized_at(context.auth().generation()) || !context.authorizer().applies_to(*call))
      return read(*call);
    context.authorizer().authorize_again(
        call, call->message(), [call, read = std::move(read)](const Authorizer::Denial& denial) mutable {
          denial ? call->finish(*denial) : read(*call);
        });
  };
}

Waiter outcome_waiter(const plugin::Ref<UnaryCall>& call, OnApplied applied) {
  if (!applied) return [call](Outcome& outcome) { call->on_outcome(outcome); };
  return [call, applied = std::move(applied)](Outcome& outcome) mutable {
    if (!outcome.error) applied(outcome);
    call->on_outcome(outcome);
  };
}

}  // namespace

void Requests::propose(EntryKind kind, plugin::Ref<UnaryCall> call, OnOutcome answer) {
  plugin::Buffer request = call->message();
  propose(kind, std::move(request), std::move(call), std::move(answer));
}

void Requests::propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call,
                       OnOutcome answer) {
  if (proposed_size(request.size(), replica_.membership.self) >
      max_request_bytes(replica_.options, call->caller()))
    return call->finish(api::rpc_error(api::Error::kRequestTooLarge));
  if (replica_.member_health->must_proxy()) return relay(std::move(call));
  if (Upstream* source = upstream(); source != nullptr && kind <= EntryKind::kLeaseRevoke) {
    return source->forward(call, [this, kind, request, call, answer = std::move(answer)]() mutable {
      propose(kind, std::move(request), std::move(call), std::move(answer));
    });
  }
  Proposals& proposals = *replica_.proposals;
  const MaybeError refusal = proposals.refusal();
  if (refusal ? *refusal == api::rpc_error(api::Error::kRequestTooManyRequests)
              : proposals.postponed().has_waiters_ahead()) {
    // The engine is behind, and usually catches up soon.
    return call->retry(
        proposals.postponed(), flow::WaitReason::kEngine, api::rpc_error(api::Error::kRequestTooManyRequests),
        [this, kind, request = std::move(request), call, answer = std::move(answer)]() mutable {
          propose(kind, std::move(request), std::move(call), std::move(answer));
        });
  }
  call->await_outcome(std::move(answer));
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

void Requests::read_barrier(plugin::Ref<UnaryCall> call, Read read) {
  if (replica_.is_learner() && call->method().id != api::MethodId::kAuthenticate)
    return call->finish(api::rpc_error(api::Error::kNotSupportedForLearner));
  if (replica_.member_health->must_proxy()) return relay(std::move(call));
  const api::MethodId method = call->method_id();
  admit_next_call(*call);
  await_linearizable(method, waiter_for(std::move(call), std::move(read)));
}

void Requests::await_read(const Call& call, bool is_serializable, int64_t revision, ReadWaiter waiter) {
  if (is_serializable) return await_serializable(call, revision, std::move(waiter));
  if (must_proxy()) return waiter(member_is_behind());
  await_linearizable(api::MethodId::kKVRange, std::move(waiter));
}

// Logins and administration must work while a standby's source is lost.
void Requests::await_linearizable(api::MethodId method, ReadWaiter waiter) {
  const bool reads_keys = method == api::MethodId::kKVRange || method == api::MethodId::kKVTxn;
  if (Upstream* source = upstream(); source != nullptr && reads_keys)
    return source->read_barrier(std::move(waiter));
  replica_.reads->wait_proxyable(std::move(waiter));
}

void Requests::read_keys(ReadWaiter waiter) {
  if (Upstream* source = upstream()) return source->read_barrier(std::move(waiter));
  read_index(std::move(waiter));
}

Upstream* Requests::upstream() const {
  return upstream_ != nullptr && replica_.standby.is_standby() ? upstream_ : nullptr;
}

void Requests::read_index(ReadWaiter waiter) { replica_.reads->wait(std::move(waiter)); }

// A transport lets few calls of a connection be worked on at a time. Between distant members that would limit
// its client to so many for each round trip, so small calls that wait for the cluster count against memory
// instead.
void Requests::admit_next_call(UnaryCall& call) {
  constexpr uint64_t kCallBytes = 4096;
  if (!replica_.cluster->is_distant() || call.message().size() >= kCallBytes) return;
  const size_t waiting = replica_.proposals->size() + replica_.reads->size();
  if (waiting * kCallBytes < replica_.options.budget.proposals()) call.writer().request(0);
}

void Requests::read_local(plugin::Ref<UnaryCall> call, Read read, int64_t revision) {
  if (local_reads_.are_served() && local_reads_.proxied().empty() && !call->caller().is_forwarded())
    return read(*call);
  const Call& waiting = *call;
  await_serializable(waiting, revision, waiter_for(std::move(call), std::move(read)));
}

void Requests::await_serializable(const Call& call, int64_t revision, ReadWaiter waiter) {
  if (replica_.is_learner() || QUORATE_MUTANT(177)) return local_reads_.wait(std::move(waiter));
  // A member that proxies a read may have passed on more than a new leader has applied.
  if (local_reads_.has_applied_proxied(call.method_id(), revision) && !call.caller().is_forwarded() &&
      (local_reads_.are_served() || !must_proxy()))
    return local_reads_.wait(std::move(waiter));
  // A healthy member waits. If it proxied, each response would put it behind again.
  must_proxy() ? waiter(member_is_behind()) : replica_.reads->wait_proxyable(std::move(waiter));
}

void Requests::on_proxied_response(api::MethodId method, const plugin::Buffer& response) {
  if (!replica_.is_learner()) local_reads_.on_proxied(method, {response.chars(), response.size()});
}

void Requests::tick() {
  if (!must_proxy()) return local_reads_.check_proxied();
  replica_.reads->fail_proxyable(member_is_behind());
  if (!replica_.is_learner()) local_reads_.release(member_is_behind());
}

void Requests::when_applied(Index index, Task task) {
  replica_.apply_queue->when_applied(index, std::move(task));
}

bool Requests::must_proxy() const { return replica_.member_health->must_proxy(); }
bool Requests::must_refuse_streams() const { return replica_.member_health->must_refuse_streams(); }

void Requests::ask_leader(const Call& call, AskCall ask, bool repeatable,
                          UniqueFunction<void(const LeaderAnswer&)> done) {
  if (!QUORATE_MUTANT(63) || !must_proxy()) ask.caller = encode_caller(call.caller(), call.remote());
  replica_.leader_client->ask(std::move(ask), replica_.now_ns() + timeout_ns(), repeatable, std::move(done));
}

void Requests::call_leader(std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                           UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done) {
  replica_.leader_client->call(method, std::move(request), replica_.now_ns() + timeout_ns, std::move(done));
}

uint64_t Requests::timeout_ns() const { return replica_.request_timeout_ns(); }

api::RpcError Requests::timeout_error(uint64_t since_ns) const {
  return replica_.cluster->timeout_error(since_ns);
}

}  // namespace quorate::server
