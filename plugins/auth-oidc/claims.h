// What a token must say to be accepted, and the user and roles that it then stands for. [thread-safe]
#pragma once

#include <set>

#include "options.h"
#include "token.h"

namespace quorate::oidc {

struct User {
  std::string name;  // "PROVIDER:NAME"
  std::set<std::string> roles;
  uint64_t expires_unix_s = 0;
};

// Checks all of a token but its issuer and its signature. invalid: the text says what is wrong.
plugin::Status read_user(const Token& token, const ProviderOptions& provider, uint64_t now_unix_s, User* out);

}  // namespace quorate::oidc
