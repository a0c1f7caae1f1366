// Which transactions may have a large response, and the memory for the plan of one.
#pragma once

#include "server/rpc/call.h"

namespace quorate::server::kv {

// What many reads find takes some tens of KB, and whether its client reads the answer shows only then.
inline bool finds_much(const api::TxnRequest& txn) {
  constexpr int64_t kMany = 16;
  const auto may_find = [](const api::RequestOp& op) {
    using Case = api::RequestOp::RequestCase;
    return op.request_case == Case::kRequestTxn || op.request_case == Case::kRequestRange ||
           (op.request_case == Case::kRequestDeleteRange && op.request_delete_range->prev_kv);
  };
  return std::count_if(txn.success.begin(), txn.success.end(), may_find) > kMany ||
         std::count_if(txn.failure.begin(), txn.failure.end(), may_find) > kMany;
}

// For what such a one finds: a read of ten bytes becomes a part of the answer's plan, of some 170.
inline uint64_t plan_bytes(const UnaryCall& call) { return 16 * call.message().size(); }

}  // namespace quorate::server::kv
