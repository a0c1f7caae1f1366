// The result of a step that the leader could take in this member's place.
#pragma once

#include <cstdint>
#include <optional>

#include "api/errors.h"
#include "quorate/base/function.h"

namespace quorate::server {

struct ProxyableResult {
  static ProxyableResult proxy_or(api::RpcError otherwise) { return {std::move(otherwise), true}; }

  // None: the call goes on here.
  std::optional<api::RpcError> error{};
  // The error holds only for a call that cannot be proxied.
  bool is_for_leader = false;
  // After a read barrier, when the leader's commit index arrived, on the stopwatch. Otherwise 0.
  uint64_t confirmed_ns = 0;
};
using ProxyableDone = UniqueFunction<void(const ProxyableResult&)>;

}  // namespace quorate::server
