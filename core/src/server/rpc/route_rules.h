// Where a call is served, as a pure function of what it needs and of the member's state. CallRouter gathers
// the facts and applies the rule. The defaults describe a client's call at a healthy voter.
#pragma once

#include <cstdint>

namespace quorate::server {

enum class Need : uint8_t {
  kKeyWrite,  // of keys or leases
  kOtherWrite,
  kKeyRead,    // linearizable
  kOtherRead,  // linearizable
  kLogin,
  kSerializableRead,
  kLeaseQuery,
  kRenewal,
  kMemberChange,
  kProbe,  // a linearizable read of keys that must test this member
};

enum class Route : uint8_t {
  kHere,
  kAfterCatchUp,        // here, once LocalReads serves
  kAfterBarrier,        // here
  kAfterSourceBarrier,  // here, once the writes of the standby's source are applied too
  kLeader,
  kSource,
  kRefused,  // by a learner
};

namespace route_rules {

struct Facts {
  bool must_proxy = false;  // the member cannot follow the log
  bool is_standby = false;
  bool is_learner = false;
  bool is_forwarded = false;  // another member has proxied the call
  bool serves_local_reads = true;
  bool has_applied_proxied = true;  // as far as the read could see them
};

constexpr Route route_serializable(const Facts& f) {
  // A member that proxies a read may have passed on more than a new leader has applied.
  const bool is_recent = f.is_learner || (f.has_applied_proxied && !f.is_forwarded);
  if (is_recent && f.serves_local_reads) return Route::kHere;
  if (f.must_proxy && !f.is_learner) return Route::kLeader;
  // A healthy member waits. If it proxied, each response would put it behind again.
  return is_recent ? Route::kAfterCatchUp : Route::kAfterBarrier;
}

constexpr Route route(Need need, const Facts& f) {
  if (need == Need::kSerializableRead) return route_serializable(f);
  if (f.is_learner && (need == Need::kKeyRead || need == Need::kOtherRead)) return Route::kRefused;
  // A renewal does not wait for this member's log.
  if (f.must_proxy && need != Need::kRenewal && need != Need::kProbe) return Route::kLeader;
  switch (need) {
    case Need::kKeyWrite:
    case Need::kLeaseQuery:
    case Need::kRenewal:
      return f.is_standby ? Route::kSource : Route::kHere;
    case Need::kKeyRead:
    case Need::kProbe:
      return f.is_standby ? Route::kAfterSourceBarrier : Route::kAfterBarrier;
    // Logins and administration must work while a standby's source is lost.
    case Need::kOtherRead:
    case Need::kLogin:
      return Route::kAfterBarrier;
    case Need::kOtherWrite:
    case Need::kMemberChange:
    case Need::kSerializableRead:
      break;
  }
  return Route::kHere;
}

}  // namespace route_rules
}  // namespace quorate::server
