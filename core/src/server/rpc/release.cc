#include "server/rpc/release.h"

#include <algorithm>

#include "server/state/replicated_state.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

bool may_be_lock(const mvcc::Store& store, std::string_view key, std::string_view range_end) {
  if (!range_end.empty() && range_end != std::string(key) + '\0') return false;
  const std::optional<mvcc::KeyVersion> version = store.get(key);
  return !version || version->lease != 0;
}

// Clients compare the key first, and some read it if that fails.
bool only_releases(const mvcc::Store& store, const api::TxnRequest& txn) {
  using Case = api::RequestOp::RequestCase;
  bool deletes = false;
  const auto is_part = [&](const api::RequestOp& op) {
    if (op.request_case == Case::kRequestRange)
      return may_be_lock(store, op.request_range->key, op.request_range->range_end);
    deletes = op.request_case == Case::kRequestDeleteRange;
    return deletes && may_be_lock(store, op.request_delete_range->key, op.request_delete_range->range_end);
  };
  return std::all_of(txn.success.begin(), txn.success.end(), is_part) &&
         std::all_of(txn.failure.begin(), txn.failure.end(), is_part) && deletes;
}

}  // namespace

bool is_release(const ReplicatedState& state, api::MethodId method, const CallUsage& usage) {
  wire::Arena arena(256u << 10);
  if (api::TxnRequest txn; method == api::MethodId::kKVTxn)
    return wire::decode(&txn, usage.request, arena) == wire::DecodeError::kNone &&
           only_releases(state.store(), txn);
  if (api::DeleteRangeRequest request; method == api::MethodId::kKVDeleteRange) {
    return wire::decode(&request, usage.request, arena) == wire::DecodeError::kNone &&
           may_be_lock(state.store(), request.key, request.range_end);
  }
  if (v2::Request request; method == api::MethodId::kV2Write)
    return v2::decode(usage.request, &request) && request.deletes() && state.v2.may_be_lock(request.path);
  return may_be_lock(state.store(), usage.key, {});
}

}  // namespace quorate::server
