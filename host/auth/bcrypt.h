// Password hashes in etcd's format, by libcrypt. All functions are thread-safe, and block for as long as the
// cost says: about 60 ms at 10, and twice as long with each step.
#pragma once

#include <string>
#include <string_view>

#include "quorate/plugin/base.h"

namespace quorate::host {

// "$2a$10$" and 53 characters. invalid: the password is longer than 72 bytes or contains a NUL byte, where
// bcrypt would cut it off.
plugin::Status bcrypt_hash(std::string_view password, uint32_t cost, std::string* hash);

// Only the first 72 bytes count, as in etcd, whose older releases let users set longer passwords.
// invalid: the password does not match. A malformed hash matches nothing, and takes the time of `cost`.
// unsupported: the hash's cost is above both `cost` and 16, and would hold up the logins of other users.
plugin::Status bcrypt_check(std::string_view password, std::string_view stored, uint32_t cost);

}  // namespace quorate::host
