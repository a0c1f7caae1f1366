#include "server/rpc/call_flow.h"

#include "base/durations.h"
#include "flow/account.h"
#include "quorate/plugin/transport_intake.h"
#include "server/rpc/call.h"
#include "server/rpc/service_context.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMaxWaitNs = 6 * kSecond;  // below the time limit of a request

api::RpcError too_many_large_requests() {
  return {api::GrpcCode::kResourceExhausted,
          "etcdserver: too many large requests wait for clients that do not read their answers"};
}

}  // namespace

api::RpcError response_does_not_fit(uint64_t bytes) {
  return {api::GrpcCode::kResourceExhausted,
          "etcdserver: the answer of " + std::to_string(bytes) +
              " bytes is more than may wait for one connection; use a limit or RangeStream"};
}

// A place in a queue, which the metrics count for as long as it lasts.
struct CallFlow::State::Wait {
  Wait(ServiceContext& context, flow::WaitReason reason, flow::Demand demand, uint64_t deadline_ns,
       flow::Waiter::Done done)
      : entry(context.limits().waits, reason, context.runtime().executor->clock()),
        waiter(*context.runtime().executor, demand, deadline_ns, std::move(done)) {}
  flow::WaitStats::Entry entry;
  flow::Waiter waiter;
};

CallFlow::State::State() = default;
CallFlow::State::~State() = default;

void CallFlow::State::release() {
  wait_.reset();
  request_wait_.reset();
  charged_ = {};
  plan_ = {};
}

CallFlow::State& CallFlow::state() { return extras_.get_or_create().flow; }

flow::Account* CallFlow::account() const { return flow::account_of(call_.connection()); }

// The caller puts the waiter into a queue. The wait counts as `step`.
flow::Waiter& CallFlow::begin_wait(Step step, flow::WaitReason reason, flow::Demand demand, WaitLimit limit,
                                   UniqueFunction<void(flow::Reservation)> then) {
  QUORATE_ASSERT(!call_.ended(), "nothing would cancel the wait");
  State& waits = state();
  if (!limit.error) call_.forget_limit();
  if (limit.error && waits.limit_ns_ == 0) waits.limit_ns_ = call_.context().now_ns() + kMaxWaitNs;
  const uint64_t deadline_ns = limit.error ? waits.limit_ns_ : 0;
  auto done = [call = plugin::Ref<Call>::share(&call_), &waits, demand, limit = std::move(limit),
               interrupted = call_.enter(step),
               then = std::move(then)](std::optional<flow::Reservation> result) mutable {
    QUORATE_ASSERT(!call->ended(), "the end of a call cancels its waits");
    waits.wait_.reset();
    waits.request_wait_.reset();
    if (!result) return call->finish(limit.error.value_or(response_does_not_fit(demand.required())));
    call->enter(interrupted);
    then(std::move(*result));
  };
  waits.wait_ = std::make_unique<State::Wait>(call_.context(), reason, demand, deadline_ns, std::move(done));
  // Its request must not hold up other clients' uploads meanwhile.
  if (!try_keep_request() && !waits.request_wait_) wait_to_keep_request(nullptr);
  return waits.wait_->waiter;
}

// ---- Responses

bool CallFlow::may_send(flow::Demand demand, const flow::Grant& grant) {
  flow::Account* const memory = account();
  if (memory != nullptr && !memory->may_send(demand, grant)) return false;
  if (extras_.exists()) extras_->flow.limit_ns_ = 0;
  return true;
}

bool CallFlow::would_allow(uint64_t bytes, const flow::Grant& grant) const {
  flow::Account* const memory = account();
  return memory == nullptr || memory->would_allow(bytes, grant);
}

void CallFlow::wait_to_send(flow::Demand demand, WaitLimit limit, UniqueFunction<void(flow::Grant)> then,
                            flow::Place place) {
  if (call_.ended()) return;
  flow::Account* const memory = account();
  QUORATE_ASSERT(memory != nullptr, "only a connection refuses a response");
  auto granted = [then = std::move(then)](flow::Reservation bytes) mutable {
    then(flow::Grant(std::move(bytes)));
  };
  memory->push_response(
      begin_wait(Step::kSend, memory->reason_to_wait(demand), demand, std::move(limit), std::move(granted)),
      place);
}

uint64_t CallFlow::bytes_to_wait_for(uint64_t min_bytes) const {
  const flow::Account* const memory = account();
  return memory == nullptr ? min_bytes : flow::rules::turn_bytes(memory->usage(), min_bytes);
}

bool CallFlow::is_proven_reader() const {
  const flow::Account* const memory = account();
  return memory != nullptr && flow::rules::is_proven_reader(memory->usage());
}

bool CallFlow::has_much_queued() const {
  plugin::Connection* const connection = call_.connection();
  const uint64_t mark =
      (connection != nullptr ? *connection->info().limits : plugin::TransportLimits()).send_mark;
  return mark != 0 && call_.writer().queued_bytes() > mark / 2;
}

// ---- Memory that lasts until the call ends

bool CallFlow::try_plan(uint64_t bytes) {
  flow::Account* const memory = account();
  if (memory == nullptr || call_.ended() || state().plan_.has_resource()) return true;
  std::optional<flow::Reservation> plan = memory->try_plan(bytes);
  if (plan) state().plan_ = std::move(*plan);
  return plan.has_value();
}

void CallFlow::wait_for_plan(uint64_t bytes, WaitLimit limit, Task then) {
  if (call_.ended()) return;
  flow::Account* const memory = account();
  QUORATE_ASSERT(memory != nullptr, "only a connection refuses a plan");
  auto granted = [&waits = state(), then = std::move(then)](flow::Reservation plan) mutable {
    waits.plan_ = std::move(plan);
    then();
  };
  memory->push_plan(
      begin_wait(Step::kSend, flow::WaitReason::kUnread, {bytes}, std::move(limit), std::move(granted)));
}

void CallFlow::charge(uint64_t bytes) {
  if (call_.connection() == nullptr || call_.ended()) return;
  flow::Reservation& charged = state().charged_;
  if (!charged.has_resource()) charged = flow::Reservation(account());
  charged.grow(bytes);
}

bool CallFlow::keep_request(Task then) {
  if (call_.ended() || try_keep_request()) return true;
  call_.forget_limit();
  wait_to_keep_request(
      [&call = call_, interrupted = call_.enter(Step::kSend), then = std::move(then)]() mutable {
        call.enter(interrupted);
        if (then) then();
      });
  return false;
}

bool CallFlow::try_keep_request() {
  const uint64_t bytes = call_.request_size();
  if (bytes < plugin::Intake::kLargeRequest || state().request_.has_resource()) return true;
  std::optional<flow::Reservation> memory = call_.context().limits().kept_requests->try_reserve(bytes);
  if (memory) on_request_kept(std::move(*memory));
  return memory.has_value();
}

void CallFlow::wait_to_keep_request(Task then) {
  auto done = [call = plugin::Ref<Call>::share(&call_),
               then = std::move(then)](std::optional<flow::Reservation> memory) mutable {
    call->flow().state().request_wait_.reset();
    if (!memory) return call->finish(too_many_large_requests());
    call->flow().on_request_kept(std::move(*memory));
    if (then) then();
  };
  ServiceContext& context = call_.context();
  std::unique_ptr<State::Wait>& wait = state().request_wait_;
  wait = std::make_unique<State::Wait>(context, flow::WaitReason::kLargeRequests,
                                       flow::Demand{call_.request_size()}, context.now_ns() + kMaxWaitNs,
                                       std::move(done));
  context.limits().kept_requests->push(wait->waiter);
}

void CallFlow::on_request_kept(flow::Reservation memory) {
  state().request_ = std::move(memory);
  call_.release_slot();
}

// ---- The engine and quotas

void CallFlow::retry(flow::RetryQueue& queue, flow::WaitReason reason, api::RpcError otherwise, Task again) {
  if (call_.ended()) return;
  auto woken = [again = std::move(again)](flow::Reservation) mutable { again(); };
  queue.push(begin_wait(Step::kAdmission, reason, {}, {std::move(otherwise)}, std::move(woken)));
}

}  // namespace quorate::server
