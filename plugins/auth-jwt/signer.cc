#include "signer.h"

#include <jwt.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include <algorithm>
#include <cstdlib>

#include "common/auth_input.h"
#include "quorate/plugin/base64.h"

namespace quorate::jwt {
namespace {

using plugin::Code;
using plugin::Status;
using Bio = std::unique_ptr<BIO, Deleter<BIO_free>>;
using Context = std::unique_ptr<EVP_MD_CTX, Deleter<EVP_MD_CTX_free>>;
using Token = std::unique_ptr<jwt_t, Deleter<jwt_free>>;
using CString = std::unique_ptr<char, Deleter<free>>;

constexpr Method kMethods[] = {
    {"HS256", nullptr, nullptr, nullptr},   {"HS384", nullptr, nullptr, nullptr},
    {"HS512", nullptr, nullptr, nullptr},   {"RS256", "RSA", nullptr, nullptr},
    {"RS384", "RSA", nullptr, nullptr},     {"RS512", "RSA", nullptr, nullptr},
    {"PS256", "RSA", nullptr, "SHA256"},    {"PS384", "RSA", nullptr, "SHA384"},
    {"PS512", "RSA", nullptr, "SHA512"},    {"ES256", "EC", "prime256v1", nullptr},
    {"ES384", "EC", "secp384r1", nullptr},  {"ES512", "EC", "secp521r1", nullptr},
    {"EdDSA", "ED25519", nullptr, nullptr},
};

const unsigned char* bytes_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* bytes_of(std::string* text) { return reinterpret_cast<unsigned char*>(text->data()); }
int size_of(std::string_view text) { return static_cast<int>(text.size()); }

std::string to_base64url(std::string_view bytes) {
  std::string text;
  plugin::append_base64(bytes, &text, plugin::Base64::kUrl);
  return text;
}

Json object_from(std::string_view base64url) {
  const std::string text = common::from_base64url(base64url);
  Json value(json_loadb(text.data(), text.size(), JSON_REJECT_DUPLICATES, nullptr));
  return json_is_object(value.get()) ? std::move(value) : Json();
}

Bio reader_of(std::string_view text) { return Bio(BIO_new_mem_buf(text.data(), size_of(text))); }

// Without it, OpenSSL would ask at the terminal.
int no_passphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*argument*/) { return -1; }

// A public key in PKIX or PKCS #1 form, or that of a certificate.
Key read_public_key(std::string_view pem) {
  if (Key key{PEM_read_bio_PUBKEY(reader_of(pem).get(), nullptr, no_passphrase, nullptr)}) return key;
  const std::unique_ptr<X509, Deleter<X509_free>> certificate(
      PEM_read_bio_X509(reader_of(pem).get(), nullptr, no_passphrase, nullptr));
  return Key(certificate ? X509_get_pubkey(certificate.get()) : nullptr);
}

std::string to_pem(const EVP_PKEY* key, bool is_private) {
  const Bio out(BIO_new(BIO_s_mem()));
  if (is_private)
    PEM_write_bio_PrivateKey(out.get(), key, nullptr, nullptr, 0, nullptr, nullptr);
  else
    PEM_write_bio_PUBKEY(out.get(), key);
  char* data = nullptr;
  const auto size = BIO_get_mem_data(out.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

// libjwt 1.17 knows the PS methods, but cannot sign them with an ordinary RSA key.
bool is_in_libjwt(const Method* method) {
  return method->digest == nullptr && jwt_str_alg(method->name) != JWT_ALG_INVAL;
}

// OpenSSL's error queue belongs to the thread, and auth-tls reads it.
struct ErrorQueueCleaner {
  ~ErrorQueueCleaner() { ERR_clear_error(); }
};

}  // namespace

const Method* find_method(std::string_view name) {
  for (const Method& method : kMethods)
    if (name == method.name) return &method;
  return nullptr;
}

std::string method_names() {
  std::string names;
  for (const Method& method : kMethods) names.append(names.empty() ? "" : ", ").append(method.name);
  return names;
}

Status Signer::check_type(const char* option, const EVP_PKEY* key) const {
  char curve[64] = "";
  if (EVP_PKEY_is_a(key, method_->key_type) == 1 &&
      (method_->curve == nullptr || (EVP_PKEY_get_group_name(key, curve, sizeof curve, nullptr) == 1 &&
                                     std::string_view(curve) == method_->curve)))
    return {};
  return Status(Code::kInvalid, std::string(option) + ": " + method_->name + " needs a key of type " +
                                    method_->key_type + (method_->curve != nullptr ? " on the curve " : "") +
                                    (method_->curve != nullptr ? method_->curve : ""));
}

Status Signer::set_keys(const std::string& private_file, const std::string& public_file) {
  const ErrorQueueCleaner cleaner;
  if (method_->key_type == nullptr) {
    signing_key_ = verifying_key_ = private_file;
    return {};
  }
  if (!private_file.empty()) {
    key_.reset(PEM_read_bio_PrivateKey(reader_of(private_file).get(), nullptr, no_passphrase, nullptr));
    if (!key_)
      return Status(Code::kInvalid, "priv-key: the file holds no unencrypted private key in PEM form");
    if (Status s = check_type("priv-key", key_.get()); !s.ok()) return s;
    signing_key_ = to_pem(key_.get(), true);
  }
  if (!public_file.empty()) {
    Key key = read_public_key(public_file);
    if (!key)
      return Status(Code::kInvalid, "pub-key: the file holds no public key or certificate in PEM form");
    if (Status s = check_type("pub-key", key.get()); !s.ok()) return s;
    if (key_ && EVP_PKEY_eq(key_.get(), key.get()) != 1)
      return Status(Code::kInvalid, "pub-key and priv-key do not match; give the two keys of one pair");
    if (!key_) key_ = std::move(key);
  }
  verifying_key_ = to_pem(key_.get(), false);
  return {};
}

Status Signer::sign(const json_t* claims, std::string* token) const {
  const ErrorQueueCleaner cleaner;
  const CString text(json_dumps(claims, JSON_COMPACT | JSON_SORT_KEYS));
  if (text && (is_in_libjwt(method_) ? sign_by_libjwt(text.get(), token) : sign_by_evp(text.get(), token)))
    return {};
  return Status(Code::kInternal,
                std::string("cannot sign with ") + method_->name + "; is the key too short?");
}

Status Signer::verify(const std::string& token, Json* claims) const {
  const ErrorQueueCleaner cleaner;
  const std::string_view all = token;
  const size_t first_dot = all.find('.');
  const size_t last_dot = all.rfind('.');
  if (first_dot == last_dot) return Status(Code::kNotFound, "the token is not a JWT");
  const Json header = object_from(all.substr(0, first_dot));
  Json payload = object_from(all.substr(first_dot + 1, last_dot - first_dot - 1));
  if (!header || !payload) return Status(Code::kNotFound, "the token is not a JWT with claims");
  // libjwt would use whichever method the header names, such as HS256 with the public key as the secret.
  const char* algorithm = json_string_value(json_object_get(header.get(), "alg"));
  if (algorithm == nullptr || std::string_view(algorithm) != method_->name)
    return Status(Code::kNotFound, std::string("the token is not signed with ") + method_->name);
  const std::string signature = common::from_base64url(all.substr(last_dot + 1));
  if (signature.empty() ||
      !(is_in_libjwt(method_) ? verify_by_libjwt(token) : verify_by_evp(all.substr(0, last_dot), signature)))
    return Status(Code::kNotFound, "the token's signature does not match the key");
  *claims = std::move(payload);
  return {};
}

bool Signer::sign_by_libjwt(const char* claims, std::string* token) const {
  jwt_t* made = nullptr;
  if (jwt_new(&made) != 0) return false;
  const Token owner(made);
  if (jwt_add_grants_json(made, claims) != 0 ||
      jwt_set_alg(made, jwt_str_alg(method_->name), bytes_of(signing_key_), size_of(signing_key_)) != 0)
    return false;
  const CString text(jwt_encode_str(made));
  if (text) *token = text.get();
  return text != nullptr;
}

bool Signer::verify_by_libjwt(const std::string& token) const {
  jwt_t* decoded = nullptr;
  if (jwt_decode(&decoded, token.c_str(), bytes_of(verifying_key_), size_of(verifying_key_)) != 0)
    return false;
  const Token owner(decoded);
  // Without a usable key, libjwt skips the signature and reports the method "none".
  return jwt_get_alg(decoded) == jwt_str_alg(method_->name);
}

bool Signer::begin_evp(EVP_MD_CTX* context, bool signs) const {
  EVP_PKEY_CTX* parameters = nullptr;
  const auto init = signs ? EVP_DigestSignInit_ex : EVP_DigestVerifyInit_ex;
  if (context == nullptr ||
      init(context, &parameters, method_->digest, nullptr, nullptr, key_.get(), nullptr) != 1)
    return false;
  // RFC 7518 makes the salt as long as the digest. Older signers use other lengths, which etcd accepts.
  return method_->digest == nullptr ||
         (EVP_PKEY_CTX_set_rsa_padding(parameters, RSA_PKCS1_PSS_PADDING) == 1 &&
          EVP_PKEY_CTX_set_rsa_pss_saltlen(parameters,
                                           signs ? RSA_PSS_SALTLEN_DIGEST : RSA_PSS_SALTLEN_AUTO) == 1);
}

bool Signer::sign_by_evp(const char* claims, std::string* token) const {
  const std::string header = std::string(R"({"alg":")") + method_->name + R"(","typ":"JWT"})";
  const std::string signed_part = to_base64url(header) + "." + to_base64url(claims);
  const Context context(EVP_MD_CTX_new());
  auto size = static_cast<size_t>(EVP_PKEY_get_size(key_.get()));
  std::string signature(size, '\0');
  if (!begin_evp(context.get(), true) || EVP_DigestSign(context.get(), bytes_of(&signature), &size,
                                                        bytes_of(signed_part), signed_part.size()) != 1)
    return false;
  signature.resize(size);
  *token = signed_part + "." + to_base64url(signature);
  return true;
}

bool Signer::verify_by_evp(std::string_view signed_part, std::string_view signature) const {
  const Context context(EVP_MD_CTX_new());
  return begin_evp(context.get(), false) &&
         EVP_DigestVerify(context.get(), bytes_of(signature), signature.size(), bytes_of(signed_part),
                          signed_part.size()) == 1;
}

}  // namespace quorate::jwt
