// The KV service. etcd-surface §1.3.
#include "server/services/kv/large_txn.h"
#include "server/services/kv/range_read.h"
#include "server/services/kv/read_txn.h"
#include "server/services/kv/responses.h"
#include "server/services/kv/txn_request.h"
#include "server/services/services.h"
#include "server/state/txn.h"

namespace quorate::server {

namespace kv {
namespace {

void propose_put(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit) {
  context.requests().propose(EntryKind::kPut, std::move(call),
                             [permit = std::move(permit)](UnaryCall& c, Outcome& outcome) mutable {
                               respond_put(c, outcome, std::move(permit));
                             });
}

void propose_txn(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit) {
  context.requests().propose(EntryKind::kTxn, std::move(call),
                             [permit = std::move(permit)](UnaryCall& c, Outcome& outcome) mutable {
                               respond_txn(c, outcome, std::move(permit));
                             });
}

// Of those that find much few are under way at a time, and of a crowd each client has one: what it finds has
// to be kept until the client has read it. Other answers that it reads slowly do not keep it from writing.
void propose_in_turn(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  context.limits().long_writes->acquire(
      1, context.scope().guard([&context, call = std::move(call)](Permit permit) {
        if (call->ended()) return;
        auto again = [&context, call] { propose_in_turn(context, call); };
        const Call::WaitLimit limit{api::rpc_error(api::Error::kTimeout)};
        if (!call->try_plan(plan_bytes(*call))) return call->reserve_plan(plan_bytes(*call), limit, again);
        if (!call->may_send({})) return call->reserve({}, limit, [again](flow::Grant) { again(); });
        propose_txn(context, call, std::move(permit));
      }));
}

// Bytes of values that are written again because a put keeps them.
uint64_t rewritten(const mvcc::Store& store, const api::PutRequest& r) {
  const auto live = r.ignore_value ? store.get(r.key) : std::nullopt;
  return live ? live->record_size : 0;
}
uint64_t rewritten(const mvcc::Store& store, const api::TxnRequest& txn) {
  return sum_of_puts(txn, [&store](const api::PutRequest& r) { return rewritten(store, r); });
}

using Propose = void (*)(ServiceContext&, plugin::Ref<UnaryCall>, Permit);

// One at a time, and when the engine has most of what was written before: a connection may send thousands of
// them in a packet, each of which makes megabytes. An engine that stands still refuses them by itself.
void propose_rewrite(ServiceContext& context, plugin::Ref<UnaryCall> call, Permit permit, Propose propose) {
  constexpr uint64_t kFew = 40u << 20;  // a little more than the engine may have before it syncs
  const mvcc::Store& store = context.store();
  if (store.retained_bytes() <= kFew || store.engine_state() != mvcc::EngineState::kHealthy)
    return propose(context, std::move(call), std::move(permit));
  UnaryCall& waits = *call;
  waits.retry(*context.limits().rewrite_waiters, flow::WaitReason::kEngine,
              api::rpc_error(api::Error::kRequestTooManyRequests),
              [&context, call = std::move(call), permit = std::move(permit), propose]() mutable {
                propose_rewrite(context, std::move(call), std::move(permit), propose);
              });
}

// Whether it was taken care of: it rewrites much.
bool rewrites_much(ServiceContext& context, const plugin::Ref<UnaryCall>& call, uint64_t bytes,
                   Propose propose) {
  constexpr uint64_t kMuch = 64u << 10, kMost = 16u << 20;
  if (bytes <= kMuch) return false;
  if (bytes > std::max(kMost, 2 * max_request_bytes(context.options(), call->caller()))) {
    call->finish(api::rpc_error(api::Error::kRequestTooLarge));
    return true;
  }
  context.limits().rewrites->acquire(1, context.scope().guard([&context, call, propose](Permit permit) {
    if (!call->ended()) propose_rewrite(context, call, std::move(permit), propose);
  }));
  return true;
}

}  // namespace

void range(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::RangeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_range(request)) return call->finish(api::rpc_error(*error));
  // The query's interval points into the call's message, which the call keeps.
  const mvcc::RangeQuery query = to_query(request);
  const auto read = [query](UnaryCall& c) { read_range(c, query); };
  context.router().serve(std::move(call), request.serializable ? Need::kSerializableRead : Need::kKeyRead,
                         read, query.revision);
}

void put(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::PutRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_put(request)) return call->finish(api::rpc_error(*error));
  if (!context.quotas().admit(*call, request, put)) return;
  if (!context.storage_quota().admit(cost(request)))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  if (rewrites_much(context, call, rewritten(context.store(), request), propose_put)) return;
  propose_put(context, std::move(call), Permit());
}

void remove(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::DeleteRangeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (auto error = check_delete(request)) return call->finish(api::rpc_error(*error));
  context.requests().propose(EntryKind::kDeleteRange, std::move(call), respond_delete);
}

void txn(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::TxnRequest request;
  if (!decode_txn(*call, arena, &request)) return;
  if (auto error = check_txn(*call, request)) return call->finish(api::rpc_error(*error));
  if (is_read_only(request)) {
    const Need need = is_serializable(request) ? Need::kSerializableRead : Need::kKeyRead;
    return context.router().serve(std::move(call), need, ReadTxn::serve);
  }
  if (!context.quotas().admit(*call, request, txn)) return;
  const uint64_t needed = cost(request);
  if (needed > 0 && !context.storage_quota().admit(needed))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  if (rewrites_much(context, call, rewritten(context.store(), request), propose_txn)) return;
  if (finds_much(request)) return propose_in_turn(context, std::move(call));
  propose_txn(context, std::move(call), Permit());
}

void compact(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  wire::Arena arena;
  api::CompactionRequest request;
  if (!decode_call(*call, arena, &request)) return;
  context.requests().propose(EntryKind::kCompaction, std::move(call),
                             [physical = request.physical](UnaryCall& c, Outcome& outcome) {
                               respond_compaction(c, outcome, physical);
                             });
}

}  // namespace kv
}  // namespace quorate::server
