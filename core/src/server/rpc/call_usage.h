// What a request is, as far as counting and limiting go, and what its call has used so far. [thread-safe]
#pragma once

#include <cstdint>
#include <string_view>

#include "api/method.h"
#include "load/limiter.h"

namespace quorate::server {

struct CallUsage {
  // kUnlimited: renewals, health checks, logins, administration, and the cancellation of a watch.
  enum class Kind : uint8_t { kUnlimited, kRead, kList, kWrite };
  // Clients do not retry a watch, and a lock that is not released blocks others, so these are only delayed.
  // kUnlessRelease: see is_release().
  enum class Refusable : uint8_t { kYes, kUnlessRelease, kNo };

  std::string_view key;      // the first that the request names; points into it
  std::string_view request;  // until it is admitted
  uint64_t request_bytes = 0, response_bytes = 0, scanned_keys = 0;
  uint64_t delayed_ns = 0;  // by a limit
  load::Estimates estimates = load::kNotCharged;
  Kind kind = Kind::kUnlimited;
  Refusable refusable = Refusable::kYes;
  bool is_limited = false;
  bool is_response_limited = false;

  load::Demand demand() const { return {kind == Kind::kWrite, kind == Kind::kList, request_bytes}; }
};

// Fills in `request`, `key`, `kind`, `refusable` and `request_bytes`, without decoding the request. For a
// stream, `request` is one of its messages.
void classify(api::MethodId method, std::string_view request, CallUsage* out);

}  // namespace quorate::server
