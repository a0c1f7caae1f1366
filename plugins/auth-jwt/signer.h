// Signs and verifies JWTs with one method and one key. libjwt does HS*, RS* and ES*; it has no PS* or EdDSA,
// whose signatures OpenSSL makes.
#pragma once

#include <jansson.h>
#include <openssl/evp.h>

#include <memory>
#include <string>
#include <string_view>

#include "quorate/plugin/base.h"

namespace quorate::jwt {

template <auto Free>
struct Deleter {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
struct JsonDeleter {
  void operator()(json_t* value) const { json_decref(value); }
};
using Json = std::unique_ptr<json_t, JsonDeleter>;
using Key = std::unique_ptr<EVP_PKEY, Deleter<EVP_PKEY_free>>;

struct Method {
  const char* name;      // "RS256"
  const char* key_type;  // as OpenSSL names it; null: a shared secret
  const char* curve;     // null: the type has none
  const char* digest;    // of PS*, else null
};

// Null: there is no such method.
const Method* find_method(std::string_view name);
std::string method_names();

// Thread-safe after set_keys().
class Signer {
 public:
  explicit Signer(const Method* method) : method_(method) {}

  // The contents of the two files; empty: not given. Errors name the option and show no key.
  plugin::Status set_keys(const std::string& private_file, const std::string& public_file);
  bool can_sign() const { return !signing_key_.empty(); }

  plugin::Status sign(const json_t* claims, std::string* token) const;
  // *claims becomes an object. not_found: `token` is not a JWT that was signed with this method and key.
  plugin::Status verify(const std::string& token, Json* claims) const;

 private:
  plugin::Status check_type(const char* option, const EVP_PKEY* key) const;
  bool begin_evp(EVP_MD_CTX* context, bool signs) const;
  bool sign_by_evp(const char* claims, std::string* token) const;
  bool verify_by_evp(std::string_view signed_part, std::string_view signature) const;
  bool sign_by_libjwt(const char* claims, std::string* token) const;
  bool verify_by_libjwt(const std::string& token) const;

  const Method* const method_;
  Key key_;                                  // the private one, if there is one
  std::string signing_key_, verifying_key_;  // as libjwt takes them: PEM, or the secret
};

}  // namespace quorate::jwt
