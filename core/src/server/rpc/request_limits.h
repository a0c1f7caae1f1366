// The limits that apply to one request. A member's flags hold for its own clients only: a proxied request has
// already passed the limits of the member that took it.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/limits.h"
#include "quorate/options.h"
#include "server/rpc/caller.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

inline uint64_t max_request_bytes(const NodeOptions& options, const Caller& caller) {
  if (caller.is_forwarded()) return kRequestCeilingBytes;
  return std::min(options.max_request_bytes, kRequestCeilingBytes);
}

inline uint32_t max_txn_ops(const NodeOptions& options, const Caller& caller) {
  return caller.is_forwarded() ? UINT32_MAX : options.max_txn_ops;
}

// The memory that a decoded transaction may take, and so any request.
inline size_t max_decoded_bytes(const NodeOptions& options, const Caller& caller) {
  constexpr size_t kOpBytes = 1024;  // at most, without what is nested
  if (caller.is_forwarded()) return wire::Arena::kDefaultLimit;
  return kMaxDecoded + kOpBytes * options.max_txn_ops;
}

}  // namespace quorate::server
