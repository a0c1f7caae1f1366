#include "token.h"

#include <cjose/jws.h>
#include <openssl/err.h>

#include <algorithm>

#include "common/auth_input.h"
#include "quorate/plugin/base64.h"

namespace quorate::oidc {
namespace {

using plugin::Code;
using plugin::Status;

constexpr size_t kMaxKeys = 256;
constexpr size_t kMinRsaBits = 2048;

struct Algorithm {
  std::string_view name, key_type, curve;
  size_t signature_bytes = 0;  // 0: as long as the key
};
constexpr Algorithm kAlgorithms[] = {
    {"RS256", "RSA", ""},         {"RS384", "RSA", ""},         {"RS512", "RSA", ""},
    {"PS256", "RSA", ""},         {"PS384", "RSA", ""},         {"PS512", "RSA", ""},
    {"ES256", "EC", "P-256", 64}, {"ES384", "EC", "P-384", 96}, {"ES512", "EC", "P-521", 132}};

const Algorithm* find_algorithm(std::string_view name) {
  for (const Algorithm& algorithm : kAlgorithms)
    if (algorithm.name == name) return &algorithm;
  return nullptr;
}

// cjose aborts the process on some malformed base64, and some providers pad theirs. Empty: it is malformed.
std::string canonical_base64url(std::string_view text) {
  std::string bytes(plugin::max_decoded_size(text), '\0'), canonical;
  bytes.resize(plugin::decode_base64(text, bytes.data()).value_or(0));
  plugin::append_base64(bytes, &canonical, plugin::Base64::kUrl);
  return canonical;
}

bool signature_matches(const Token& token, const Algorithm& algorithm, const cjose_jwk_t* key) {
  // cjose takes the signature's length on trust.
  const size_t bytes = algorithm.signature_bytes != 0 ? algorithm.signature_bytes
                                                      : (cjose_jwk_get_keysize(key, nullptr) + 7) / 8;
  if (common::from_base64url(std::string_view(token.text).substr(token.text.rfind('.') + 1)).size() != bytes)
    return false;
  cjose_err error{};
  const std::unique_ptr<cjose_jws_t, Deleter<cjose_jws_release>> jws(
      cjose_jws_import(token.text.data(), token.text.size(), &error));
  const bool matches = jws != nullptr && cjose_jws_verify(jws.get(), key, &error);
  ERR_clear_error();  // the queue belongs to the host's thread
  return matches;
}

}  // namespace

bool is_supported(std::string_view algorithm) { return find_algorithm(algorithm) != nullptr; }

std::optional<Token> Token::parse(std::string_view text) {
  if (std::ranges::count(text, '.') != 2) return std::nullopt;
  const size_t first = text.find('.'), last = text.rfind('.');
  Token token{std::string(text), parse_object(common::from_base64url(text.substr(0, first))),
              parse_object(common::from_base64url(text.substr(first + 1, last - first - 1)))};
  if (!token.header || !token.claims) return std::nullopt;
  return token;
}

bool KeySet::Key::fits(std::string_view algorithm) const {
  const Algorithm* wanted = find_algorithm(algorithm);
  return wanted != nullptr && wanted->key_type == type && wanted->curve == curve &&
         (only_algorithm.empty() || only_algorithm == algorithm);
}

std::optional<KeySet::Key> KeySet::parse_key(const json_t* json) {
  Key key;
  key.id = text_at(json, "kid");
  key.type = text_at(json, "kty");
  key.only_algorithm = text_at(json, "alg");
  const bool is_rsa = key.type == "RSA";
  if (!is_rsa) key.curve = text_at(json, "crv");
  const std::string_view use = text_at(json, "use");
  if ((!is_rsa && key.type != "EC") || (!use.empty() && use != "sig")) return std::nullopt;
  const char* const first = is_rsa ? "n" : "x";
  const char* const second = is_rsa ? "e" : "y";
  const std::string a = canonical_base64url(text_at(json, first)),
                    b = canonical_base64url(text_at(json, second));
  if (a.empty() || b.empty()) return std::nullopt;
  // Only the public numbers reach cjose.
  const Json numbers(json_pack("{s:s,s:s,s:s,s:s}", "kty", key.type.c_str(), "crv", key.curve.c_str(), first,
                               a.c_str(), second, b.c_str()));
  cjose_err error{};
  if (numbers) key.jwk.reset(cjose_jwk_import_json(numbers.get(), &error));
  ERR_clear_error();
  if (!key.jwk || (is_rsa && cjose_jwk_get_keysize(key.jwk.get(), &error) < kMinRsaBits)) return std::nullopt;
  return key;
}

Status KeySet::parse(std::string_view json, KeySet* out) {
  const Json document = parse_object(json);
  const json_t* keys = json_object_get(document.get(), "keys");
  if (!json_is_array(keys)) return Status(Code::kInvalid, R"(is not a JSON key set, {"keys": [...]})");
  if (json_array_size(keys) > kMaxKeys) return Status(Code::kInvalid, "has more than 256 keys");
  for (size_t i = 0; i < json_array_size(keys); ++i)
    if (std::optional<Key> key = parse_key(json_array_get(keys, i))) out->keys_.push_back(std::move(*key));
  return {};
}

Status KeySet::verify(const Token& token) const {
  const std::string_view id = text_at(token.header.get(), "kid");
  const std::string_view algorithm = text_at(token.header.get(), "alg");
  bool is_known = false;
  for (const Key& key : keys_) {
    if (!id.empty() && key.id != id) continue;
    is_known = !id.empty();
    if (key.fits(algorithm) && signature_matches(token, *find_algorithm(algorithm), key.jwk.get())) return {};
  }
  if (is_known)
    return Status(Code::kInvalid, "the token's signature does not match the key " + in_quotes(id));
  if (id.empty()) return Status(Code::kNotFound, "the token's signature matches none of the provider's keys");
  return Status(Code::kNotFound, "the provider publishes no usable key with the token's id " + in_quotes(id));
}

std::vector<std::string> KeySet::ids() const {
  std::vector<std::string> ids;
  ids.reserve(keys_.size());
  for (const Key& key : keys_) ids.push_back(key.id);
  return ids;
}

}  // namespace quorate::oidc
