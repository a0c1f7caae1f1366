// The KV service. etcd-surface §1.3.
#include "server/services/kv/range_read.h"
#include "server/services/kv/read_txn.h"
#include "server/services/kv/responses.h"
#include "server/services/kv/txn_request.h"
#include "server/services/services.h"
#include "server/state/txn.h"

namespace quorate::server {

namespace kv {
namespace {

// The counts with which a standby probes its source (standby/queries.cc). A sealed source must answer them,
// or a second standby would take it for lost, and let itself be forced.
bool is_standby_probe(const api::TxnRequest& txn) {
  if (!txn.compare.empty() || txn.success.size() != 1) return false;
  const api::RangeRequest* range = txn.success[0].request_range;
  return range != nullptr && range->count_only && range->key == std::string_view("\0", 1) &&
         (range->range_end.empty() || range->revision > 0);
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
  context.writes().submit(std::move(call), request, /*restart=*/put, respond_put);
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
    Need need = is_serializable(request) ? Need::kSerializableRead : Need::kKeyRead;
    if (context.alarms().is_sealed() && is_standby_probe(request)) need = Need::kOtherRead;
    return context.router().serve(std::move(call), need, ReadTxn::serve);
  }
  context.writes().submit(std::move(call), request, /*restart=*/txn, respond_txn);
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
