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
};

// For Principal::password_id: never 0, and below 2^48, so that JSON holds it exactly. It reveals nothing
// about the password, because the hash is salted.
uint64_t password_id_of(std::string_view password_hash);

// The principal, without its auth revision, and the system flag. Never empty.
std::string encode_identity(const Identity& identity);
// False: malformed.
bool decode_identity(std::string_view bytes, Identity* out);

}  // namespace quorate::auth
