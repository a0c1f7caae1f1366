// Optional interfaces for logins with a password. Each is asked for with query(), and lives as long as the
// object that offers it. Hosts before 0.11.0 neither offer nor call them.
#pragma once

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

// Offered by the root object of a PasswordVerifier whose passwords no other plugin may see, such as tokens.
class ReservedLogins {
 public:
  static constexpr const char* kId = "quorate.auth.reserved_logins/1";
  // [no-block] A login with exactly one of these names goes only to the plugins that reserve it, wherever
  // they are in the list. It is asked once. The names live as long as the plugin, and none is empty.
  virtual View<ByteView> reserved_logins() noexcept = 0;

 protected:
  ~ReservedLogins() = default;
};

// Offered by a Completion and a TokenCompletion. All methods are [thread-safe, no-block].
class WatchExpiry {
 public:
  static constexpr const char* kId = "quorate.auth.watch_expiry/1";
  // For a verifier, before accept(). As VerdictOptions::set_recheck(), but only for the streams that carry
  // values: watches, and calls that observe an election. So an outage of the verifier costs no waiting lock.
  virtual void set_expires_watches() noexcept = 0;
  // For an issuer: whether the token's verifier must call set_expires_watches().
  virtual bool expires_watches() noexcept = 0;

 protected:
  ~WatchExpiry() = default;
};

// Null under a host that does not offer it.
inline WatchExpiry* watch_expiry(Object* completion) {
  return static_cast<WatchExpiry*>(completion->query(WatchExpiry::kId));
}

}  // namespace quorate::plugin
