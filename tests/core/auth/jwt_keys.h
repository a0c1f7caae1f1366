// Fresh keys for each of etcd's signing methods.
#pragma once

#include <openssl/pem.h>

#include <memory>
#include <string>

#include "support/process.h"

namespace quorate::test {

inline constexpr const char* kSignMethods[] = {"HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256",
                                               "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"};
inline constexpr char kSamplePlugin[] = QUORATE_BINARY_DIR "/tests/core/auth/libauth-directory.so";

// Writes `path`.key and `path`.pub, and returns `path`. All RSA methods get the same key, which is slow to
// make.
inline std::string write_jwt_keys(const std::string& method, const std::string& path) {
  static const std::shared_ptr<EVP_PKEY> rsa(EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", size_t{2048}),
                                             EVP_PKEY_free);
  std::shared_ptr<EVP_PKEY> key = rsa;  // for HS*, its file is as good a secret as any
  if (method == "EdDSA") key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"), EVP_PKEY_free);
  if (method.starts_with("ES")) {
    const std::string curve = method == "ES512" ? "P-521" : "P-" + method.substr(2);
    key.reset(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", curve.c_str()), EVP_PKEY_free);
  }
  const std::shared_ptr<BIO> secret(BIO_new_file((path + ".key").c_str(), "w"), BIO_free);
  const std::shared_ptr<BIO> open(BIO_new_file((path + ".pub").c_str(), "w"), BIO_free);
  PEM_write_bio_PrivateKey(secret.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  PEM_write_bio_PUBKEY(open.get(), key.get());
  return path;
}

}  // namespace quorate::test
