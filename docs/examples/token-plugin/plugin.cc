// auth-hmac: verifies signed tokens, and maps their users to roles. auth_simple.h has the contract.
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <quorate/plugin/auth_simple.h>

#include <charconv>

namespace {

namespace plugin = quorate::plugin;
using plugin::Code, plugin::Status;

std::string hmac_in_hex(const std::string& key, std::string_view text) {
  unsigned char digest[32];
  const auto* bytes = reinterpret_cast<const unsigned char*>(text.data());
  if (!HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), bytes, text.size(), digest, nullptr))
    throw std::runtime_error("OpenSSL cannot compute an HMAC");
  std::string hex;
  for (const int byte : digest) hex.append({"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]});
  return hex;
}

class HmacVerifier final : public plugin::SimpleVerifier {
 public:
  // A token is hmac:USER:EXPIRY:SIGNATURE. Several threads call this at once, and it may block.
  Status verify(std::string_view token, User* user) const override {
    if (!token.starts_with("hmac:")) return {Code::kNotFound, "the token does not begin with hmac:"};
    const std::string_view claims = token.substr(0, token.rfind(':')),
                           given = token.substr(claims.size() + 1);
    const std::string right = hmac_in_hex(key_, claims);
    if (given.size() != right.size() || CRYPTO_memcmp(given.data(), right.data(), right.size()) != 0)
      return {Code::kInvalid, "the token's signature is wrong"};

    const size_t name_at = claims.find(':') + 1, expiry_at = claims.rfind(':') + 1;
    const auto [end, error] = std::from_chars(claims.data() + expiry_at, claims.end(), user->expires_unix_s);
    if (name_at == expiry_at || error != std::errc() || end != claims.end())
      return {Code::kInvalid, "the token is not of the form hmac:USER:EXPIRY:SIGNATURE"};
    user->name = claims.substr(name_at, expiry_at - 1 - name_at);
    for (const auto& [role, names] : users_by_role_)
      if (std::ranges::count(names, user->name) != 0) user->roles.push_back(role);
    return {};
  }

  // The remaining methods are optional.
  void options(plugin::OptionTable& table) override {
    table.secret("key", &secret_).lists("roles", &users_by_role_);
  }
  Status load(plugin::Files* files) override {
    if (!secret_.is_set()) return {Code::kInvalid, "set the option key or key-file"};
    return secret_.read(files, &key_);
  }

 private:
  plugin::Secret secret_;
  std::string key_;
  std::map<std::string, std::vector<std::string>> users_by_role_;
};

}  // namespace

QUORATE_SIMPLE_VERIFIER("hmac", "1.0.0", HmacVerifier);
