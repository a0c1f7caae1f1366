// Signed JSON Web Tokens, and the key sets that verify them. cjose checks the signatures.
#pragma once

#include <cjose/jwk.h>

#include <optional>
#include <vector>

#include "json.h"
#include "quorate/plugin/base.h"

namespace quorate::oidc {

// Only public-key algorithms are: never "none", nor an HMAC, whose secret could be taken from a public key.
bool is_supported(std::string_view algorithm);

// Nothing in it can be trusted before KeySet::verify() has accepted it.
struct Token {
  // None: `text` is not a JWT in compact form.
  static std::optional<Token> parse(std::string_view text);

  std::string text;
  Json header, claims;
};

// A provider's public keys (RFC 7517). Immutable. [thread-safe]
class KeySet {
 public:
  // Skips keys that are not for signatures, of an unknown type, or too short. A set without any other key is
  // valid, and verifies nothing. invalid: `json` is no key set.
  static plugin::Status parse(std::string_view json, KeySet* out);

  // not_found: no key has the token's id, or, if it has none, matches its signature. invalid: the key with
  // that id does not match. REQUIRES: the token's algorithm is supported.
  plugin::Status verify(const Token& token) const;
  std::vector<std::string> ids() const;

 private:
  struct Key {
    bool fits(std::string_view algorithm) const;

    std::string id, type, curve;
    std::string only_algorithm;  // empty: any for its type
    std::unique_ptr<cjose_jwk_t, Deleter<cjose_jwk_release>> jwk;
  };
  static std::optional<Key> parse_key(const json_t* json);

  std::vector<Key> keys_;
};

}  // namespace quorate::oidc
