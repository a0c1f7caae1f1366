// Lets an auth plugin end open streams: watches, keep-alives, and calls that wait for a lock or an election.
// Each interface is asked for with query(), and lives as long as the object that offers it.
#pragma once

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

// For how long after a verdict's expiry its streams stay open, while the verifier cannot decide.
inline constexpr uint64_t kRecheckGraceSeconds = 60;

// Offered by a Completion and a TokenCompletion. All methods are [thread-safe, no-block].
class VerdictOptions {
 public:
  static constexpr const char* kId = "quorate.auth.verdict_options/1";
  // For a verifier, before accept(). While a token has open streams, it is verified again at expires_unix_s,
  // at most once a second. A refusal, or another principal, ends them. The host keeps no password, so the
  // streams of a login end when its token expires.
  virtual void set_recheck() noexcept = 0;
  // For an issuer: whether the token's verifier must call set_recheck(). If so, and the issuer has not asked,
  // the login fails.
  virtual bool needs_recheck() noexcept = 0;
  // For a TokenVerifier, before reject(): the host repeats `invalid` or `not_found` for this token for a
  // second, without asking. It remembers no other code.
  virtual void remember_refusal() noexcept = 0;

 protected:
  ~VerdictOptions() = default;
};

// Null under a host that does not offer it.
inline VerdictOptions* verdict_options(Object* completion) {
  return static_cast<VerdictOptions*>(completion->query(VerdictOptions::kId));
}

// Offered by the root object of an authorizer whose policy changes by itself.
class PolicyVersion {
 public:
  static constexpr const char* kId = "quorate.auth.policy_version/1";
  // [loop, no-block] Asked twice a second. When the number changes, the open watches and waiting locks are
  // authorized again, and any error ends them. Change it after the new policy is in force, and only then.
  virtual uint64_t policy_version() noexcept = 0;

 protected:
  ~PolicyVersion() = default;
};

}  // namespace quorate::plugin
