// How a Call waits for memory, the engine or a quota.
#include "flow/account.h"
#include "quorate/plugin/transport_intake.h"
#include "server/rpc/call.h"
#include "server/rpc/service_context.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMaxWaitNs = 6'000'000'000;  // below the time limit of a request

api::RpcError too_many_large_requests() {
  return {api::GrpcCode::kResourceExhausted,
          "etcdserver: too many large requests wait for clients that do not read their answers"};
}

}  // namespace

struct Call::Wait {
  Wait(ServiceContext& context, flow::WaitReason reason, flow::Demand demand, uint64_t deadline_ns,
       flow::Waiter::Done done)
      : entry(context.limits().waits, reason, context.runtime().executor->clock()),
        waiter(*context.runtime().executor, demand, deadline_ns, std::move(done)) {}
  flow::WaitStats::Entry entry;
  flow::Waiter waiter;
};

void Call::WaitDeleter::operator()(Wait* wait) const { delete wait; }

api::RpcError Call::no_room(uint64_t bytes) {
  return {api::GrpcCode::kResourceExhausted,
          "etcdserver: the answer of " + std::to_string(bytes) +
              " bytes is more than may wait for one connection; use a limit or RangeStream"};
}

// Replaces an earlier wait. Null: the call has ended.
flow::Waiter* Call::begin_wait(flow::WaitReason reason, flow::Demand demand, WaitLimit limit,
                               UniqueFunction<void(flow::Reservation)> then) {
  if (ended_) return nullptr;
  Waits& state = waits();
  if (!limit.error) forget_limit();
  if (limit.error && state.give_up_ns == 0) state.give_up_ns = context_.now_ns() + kMaxWaitNs;
  const uint64_t deadline_ns = limit.error ? state.give_up_ns : 0;
  auto done = [self = plugin::Ref<Call>::share(this), demand, limit = std::move(limit),
               then = std::move(then)](std::optional<flow::Reservation> result) mutable {
    QUORATE_ASSERT(!self->ended_, "the end of a call cancels its waits");
    self->waits_->wait.reset();
    self->waits_->wait_for_request.reset();
    if (!result) return self->finish(limit.error.value_or(no_room(demand.required())));
    then(std::move(*result));
  };
  state.wait.reset(new Wait(context_, reason, demand, deadline_ns, std::move(done)));
  // Its request must not hold up other clients' uploads meanwhile.
  if (!try_keep_request() && !state.wait_for_request) wait_to_keep_request(nullptr);
  return &state.wait->waiter;
}

// ---- Responses

bool Call::may_send(flow::Demand demand, const flow::Grant& grant) {
  flow::Account* const account = flow::account_of(connection_);
  if (account != nullptr && !account->may_send(demand, grant)) return false;
  if (waits_ != nullptr) waits_->give_up_ns = 0;
  return true;
}

bool Call::would_allow(uint64_t bytes, const flow::Grant& grant) {
  flow::Account* const account = flow::account_of(connection_);
  return account == nullptr || account->would_allow(bytes, grant);
}

uint64_t Call::turn_bytes(uint64_t min_bytes) const {
  const flow::Account* const account = flow::account_of(connection_);
  return account == nullptr ? min_bytes : flow::rules::turn_bytes(account->usage(), min_bytes);
}

void Call::reserve(flow::Demand demand, WaitLimit limit, UniqueFunction<void(flow::Grant)> then,
                   flow::Place place) {
  if (ended_) return;
  flow::Account* const account = flow::account_of(connection_);
  QUORATE_ASSERT(account != nullptr, "only a connection refuses a response");
  auto granted = [then = std::move(then)](flow::Reservation memory) mutable {
    then(flow::Grant(std::move(memory)));
  };
  account->push_response(
      *begin_wait(account->reason_to_wait(demand), demand, std::move(limit), std::move(granted)), place);
}

bool Call::try_plan(uint64_t bytes) {
  flow::Account* const account = flow::account_of(connection_);
  if (account == nullptr || ended_ || waits().plan.has_resource()) return true;
  std::optional<flow::Reservation> plan = account->try_plan(bytes);
  if (plan) waits().plan = std::move(*plan);
  return plan.has_value();
}

void Call::reserve_plan(uint64_t bytes, WaitLimit limit, Task then) {
  if (ended_) return;
  flow::Account* const account = flow::account_of(connection_);
  QUORATE_ASSERT(account != nullptr, "only a connection refuses a plan");
  auto granted = [this, then = std::move(then)](flow::Reservation plan) mutable {
    waits_->plan = std::move(plan);
    then();
  };
  account->push_plan(*begin_wait(flow::WaitReason::kUnread, {bytes}, std::move(limit), std::move(granted)));
}

void Call::charge(uint64_t bytes) {
  if (connection_ == nullptr || ended_) return;
  flow::Reservation& memory = waits().memory;
  if (!memory.has_resource()) memory = flow::Reservation(flow::account_of(connection_));
  memory.grow(bytes);
}

// ---- Large requests

bool Call::try_keep_request() {
  if (request_size() < plugin::Intake::kLargeRequest || waits().request.has_resource()) return true;
  std::optional<flow::Reservation> memory = context_.limits().kept_requests->try_reserve(request_size());
  if (memory) on_request_kept(std::move(*memory));
  return memory.has_value();
}

void Call::on_request_kept(flow::Reservation memory) {
  waits_->request = std::move(memory);
  writer_->request(0);
}

void Call::wait_to_keep_request(Task then) {
  auto done = [self = plugin::Ref<Call>::share(this),
               then = std::move(then)](std::optional<flow::Reservation> memory) mutable {
    self->waits_->wait_for_request.reset();
    if (!memory) return self->finish(too_many_large_requests());
    self->on_request_kept(std::move(*memory));
    if (then) then();
  };
  auto& wait = waits().wait_for_request;
  wait.reset(new Wait(context_, flow::WaitReason::kLargeRequests, {request_size()},
                      context_.now_ns() + kMaxWaitNs, std::move(done)));
  context_.limits().kept_requests->push(wait->waiter);
}

bool Call::keep_request(Task then) {
  if (ended_ || try_keep_request()) return true;
  forget_limit();
  wait_to_keep_request(std::move(then));
  return false;
}

// ---- The engine and quotas

void Call::retry(flow::RetryQueue& queue, flow::WaitReason reason, api::RpcError otherwise, Task again) {
  auto woken = [again = std::move(again)](flow::Reservation) mutable { again(); };
  if (flow::Waiter* waiter = begin_wait(reason, {}, {std::move(otherwise)}, std::move(woken)))
    queue.push(*waiter);
}

}  // namespace quorate::server
