// Decodes and checks a transaction within the limits that hold for its caller.
//
// [loop]
#pragma once

#include "server/rpc/request_limits.h"
#include "server/state/txn.h"

namespace quorate::server::kv {

// On an error it ends the call and returns false. The request points into the arena and the call's message.
inline bool decode_txn(UnaryCall& call, wire::Arena& arena, api::TxnRequest* request) {
  const NodeOptions& options = call.context().options();
  // Counted before decoding, since an operation of two bytes decodes to a hundred times that.
  if (has_too_many_ops({call.message().chars(), call.message().size()},
                       max_txn_ops(options, call.caller()))) {
    call.finish(api::rpc_error(api::Error::kTooManyOps));
    return false;
  }
  return decode_call(call, arena, request, max_decoded_bytes(options, call.caller()));
}

inline std::optional<api::Error> check_txn(UnaryCall& call, const api::TxnRequest& request) {
  return server::check_txn(request, max_txn_ops(call.context().options(), call.caller()));
}

}  // namespace quorate::server::kv
