#include "server/rpc/large_txn_gate.h"

#include <algorithm>

#include "base/assert.h"
#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

bool LargeTxnGate::is_large(const api::TxnRequest& request) {
  constexpr int64_t kMaxSmallOps = 16;
  const auto returns_records = [](const api::RequestOp& op) {
    using Case = api::RequestOp::RequestCase;
    return op.request_case == Case::kRequestTxn || op.request_case == Case::kRequestRange ||
           (op.request_case == Case::kRequestDeleteRange && op.request_delete_range->prev_kv);
  };
  return std::count_if(request.success.begin(), request.success.end(), returns_records) > kMaxSmallOps ||
         std::count_if(request.failure.begin(), request.failure.end(), returns_records) > kMaxSmallOps;
}

LargeTxnGate LargeTxnGate::for_reads(const Limits& limits) {
  return {*limits.long_reads, {.send_bytes = kPartBytes, .has_time_limit = false, .keeps_grant = true}};
}

LargeTxnGate LargeTxnGate::for_writes(const Limits& limits) {
  return {*limits.long_writes, {.send_bytes = 0, .has_time_limit = true, .keeps_grant = false}};
}

WaitLimit LargeTxnGate::wait_limit() const {
  if (!policy_.has_time_limit) return {};
  return {api::rpc_error(api::Error::kTimeout)};
}

bool LargeTxnGate::enter(UnaryCall& call, Pass& pass, Retry retry) const {
  QUORATE_ASSERT(policy_.keeps_grant || !pass.grant, "a write holds no grant");
  if (!pass.permit) {
    wait_for_permit(call, pass, std::move(retry));
    return false;
  }
  // A range of ten bytes in the request becomes about 170 bytes of the outline.
  const uint64_t plan_bytes = 16 * call.message().size();
  if (!call.flow().try_plan(plan_bytes)) {
    pass.permit.release();
    call.flow().wait_for_plan(plan_bytes, wait_limit(), [retry = std::move(retry)]() mutable { retry({}); });
    return false;
  }
  if (!call.flow().may_send({policy_.send_bytes}, pass.grant)) {
    pass.permit.release();
    call.flow().wait_to_send(
        {policy_.send_bytes}, wait_limit(),
        [retry = std::move(retry), keeps_grant = policy_.keeps_grant](flow::Grant grant) mutable {
          retry({.grant = keeps_grant ? std::move(grant) : flow::Grant()});
        });
    return false;
  }
  return true;
}

bool LargeTxnGate::try_acquire_permit(Pass& pass) const {
  if (!pass.permit) pass.permit = permits_.try_acquire(1).value_or(Permit());
  return static_cast<bool>(pass.permit);
}

void LargeTxnGate::wait_for_permit(UnaryCall& call, Pass& pass, Retry retry) const {
  auto granted = [call = plugin::Ref<UnaryCall>::share(&call), grant = std::move(pass.grant),
                  retry = std::move(retry)](Permit permit) mutable {
    if (!call->ended()) retry({std::move(permit), std::move(grant)});
  };
  permits_.acquire(1, call.context().scope().guard(std::move(granted)));
}

}  // namespace quorate::server
