#include "server/rpc/write_admission.h"

#include <algorithm>

#include "base/assert.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "server/state/txn.h"

namespace quorate::server {
namespace {

// A write that copies more than this through ignore_value is a rewrite.
constexpr uint64_t kMaxUnthrottledBytes = 64u << 10;

uint64_t rewritten_bytes(const mvcc::Store& store, const api::PutRequest& put) {
  const auto live = put.ignore_value ? store.get(put.key) : std::nullopt;
  return live ? live->record_size : 0;
}

uint64_t rewritten_bytes(const mvcc::Store& store, const api::TxnRequest& txn) {
  return sum_of_puts(txn, [&store](const api::PutRequest& put) { return rewritten_bytes(store, put); });
}

}  // namespace

void WriteAdmission::submit(plugin::Ref<UnaryCall> call, const api::PutRequest& request, Handler restart,
                            Respond respond) {
  if (!pass_quotas(*call, request, restart)) return;
  Write write{std::move(call), EntryKind::kPut, respond};
  const uint64_t rewritten = rewritten_bytes(context_.store(), request);
  if (rewritten > kMaxUnthrottledBytes) return throttle_rewrite(std::move(write), rewritten);
  propose(std::move(write), {});
}

void WriteAdmission::submit(plugin::Ref<UnaryCall> call, const api::TxnRequest& request, Handler restart,
                            Respond respond) {
  if (!pass_quotas(*call, request, restart)) return;
  Write write{std::move(call), EntryKind::kTxn, respond};
  const uint64_t rewritten = rewritten_bytes(context_.store(), request);
  if (rewritten > kMaxUnthrottledBytes) return throttle_rewrite(std::move(write), rewritten);
  if (LargeTxnGate::is_large(request)) return pass_gate(std::move(write), {});
  propose(std::move(write), {});
}

template <typename Request>
bool WriteAdmission::pass_quotas(UnaryCall& call, const Request& request, Handler restart) {
  if (!context_.quotas().admit(call, request, restart)) return false;
  const uint64_t added_bytes = cost(request);
  if (added_bytes == 0 || context_.storage_quota().admit(added_bytes)) return true;
  call.finish(api::rpc_error(api::Error::kNoSpace));
  return false;
}

void WriteAdmission::throttle_rewrite(Write write, uint64_t rewritten_bytes) {
  constexpr uint64_t kAlwaysAllowedBytes = 16u << 20;
  const uint64_t max_bytes =
      std::max(kAlwaysAllowedBytes, 2 * max_request_bytes(context_.options(), write.call->caller()));
  if (rewritten_bytes > max_bytes) return write.call->finish(api::rpc_error(api::Error::kRequestTooLarge));
  auto granted = [this, write = std::move(write)](Permit permit) mutable {
    if (!write.call->ended()) wait_for_engine(std::move(write), std::move(permit));
  };
  context_.limits().rewrites->acquire(1, context_.scope().guard(std::move(granted)));
}

void WriteAdmission::wait_for_engine(Write write, Permit permit) {
  QUORATE_ASSERT(permit, "only one rewrite waits for the engine");
  constexpr uint64_t kMaxUnsyncedBytes = 40u << 20;  // a little more than makes the engine sync
  const mvcc::Store& store = context_.store();
  // An engine that is not healthy will not catch up, and Proposals refuses the write for that reason.
  if (store.retained_bytes() <= kMaxUnsyncedBytes || store.engine_state() != mvcc::EngineState::kHealthy)
    return propose(std::move(write), std::move(permit));
  UnaryCall& call = *write.call;
  call.flow().retry(*context_.limits().rewrite_waiters, flow::WaitReason::kEngine,
                    api::rpc_error(api::Error::kRequestTooManyRequests),
                    [this, write = std::move(write), permit = std::move(permit)]() mutable {
                      wait_for_engine(std::move(write), std::move(permit));
                    });
}

void WriteAdmission::pass_gate(Write write, LargeTxnGate::Pass pass) {
  auto retry = [this, write](LargeTxnGate::Pass next) { pass_gate(write, std::move(next)); };
  if (LargeTxnGate::for_writes(context_.limits()).enter(*write.call, pass, std::move(retry)))
    propose(std::move(write), std::move(pass.permit));
}

void WriteAdmission::propose(Write write, Permit permit) {
  // This fits into a UniqueFunction, so a small write allocates nothing here.
  auto on_outcome = [respond = write.respond, permit = std::move(permit)](UnaryCall& call,
                                                                          Outcome& outcome) mutable {
    respond(call, outcome, std::move(permit));
  };
  context_.requests().propose(write.kind, std::move(write.call), std::move(on_outcome));
}

}  // namespace quorate::server
