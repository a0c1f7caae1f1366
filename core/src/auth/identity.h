// Who a request is executed for, once its credentials are verified, and how log entries carry that.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/auth.h"

namespace quorate::auth {

struct Identity {
  Principal principal;
  // The cluster itself, which revokes expired leases. It may do everything.
  bool system = false;
  // How it was established, for the audit log. A literal.
  std::string_view method;
  // The password_series_of() the hash of its login. 0: this member does not know it.
  uint64_t password_series = 0;
};

// For Principal::password_id: never 0, and below 2^48, so that JSON holds it exactly. It reveals nothing
// about the password, because the hash is salted.
uint64_t password_id_of(std::string_view password_hash);

// When a user's password is set again, the hash stays and gets a new suffix, which bcrypt ignores. The new
// password ID ends the user's tokens on every member. The series stays, and with it the open watches.
// `fresh_hash`: a new hash of the password, which makes the suffix unique.
std::string renewed_hash(std::string_view password_hash, std::string_view fresh_hash);
uint64_t password_series_of(std::string_view password_hash);

// The principal, without its auth revision, and the system flag. Never empty.
std::string encode_identity(const Identity& identity);
// False: malformed.
bool decode_identity(std::string_view bytes, Identity* out);

}  // namespace quorate::auth
