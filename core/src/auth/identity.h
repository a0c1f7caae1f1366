// Who a request is executed for, once its credentials are verified, and how log entries carry that.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/auth.h"

namespace quorate::auth {

struct Identity {
  Principal principal;
  // The cluster itself, which revokes expired leases. It may do everything.
  bool system = false;
  // Of a cluster user who presented a token: the password hash at that time. The identity is valid only while
  // the user has this hash, so changing the password or deleting the user revokes the token.
  std::optional<std::string> password_hash;
  // How it was established, for the audit log. A literal.
  std::string_view method;
};

// The principal and the system flag, and with `with_hash` the password hash. Never empty.
std::string encode_identity(const Identity& identity, bool with_hash = false);
// False: malformed.
bool decode_identity(std::string_view bytes, Identity* out);

}  // namespace quorate::auth
