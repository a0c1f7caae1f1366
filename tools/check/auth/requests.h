// One request to a verifier or an issuer, and its result. Each function fails the check if the plugin breaks
// a rule of Completion, or gives a secret away. All are [thread-safe].
#pragma once

#include "libs/loader/auth_result.h"
#include "tools/check/auth/instance.h"

namespace quorate::check::auth {

using host::AuthResult;

inline constexpr char kUnknownUser[] = "quorate-check-nobody";
inline constexpr char kWrongPassword[] = "Wrong-7f3a91c4e2";
inline constexpr char kUnknownToken[] = "Zq4m8Xc1Vb7Nf0Lk2Jh5Gd9Sa3Pw6Ty8";

// The result has the number of PasswordBinding in principal.password_id.
AuthResult log_in(plugin::PasswordVerifier* verifier, const std::string& name, const std::string& password);
AuthResult verify(plugin::TokenVerifier* verifier, const std::string& token);
AuthResult issue(plugin::TokenIssuer* issuer, const Principal& principal);
// Those that were given to the plugin, and still exist.
int count_held_completions();

std::string show(Principal principal);
bool is_same(const Principal& a, const Principal& b);
void require_refused(const AuthResult& result);
void require_accepted(const AuthResult& result);

// --NAME, or the first line of --NAME-file, which keeps a secret out of the process list.
std::string secret(const Target& target, const std::string& name);
// Those of the command line, the checker's wrong ones, and the private keys that the options name.
void add_credentials_as_secrets(const Target& target);
// --token, or else one from the plugin's issuer. Empty: there is none.
std::string valid_token(const Target& target, const Instance& instance);
const Principal& sample_principal(bool external);

}  // namespace quorate::check::auth
