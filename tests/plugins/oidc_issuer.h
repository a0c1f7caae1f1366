// An OpenID Connect provider on loopback, and its keys. It signs with OpenSSL alone, so that the plugin's
// JOSE library is checked against something else. Errors throw.
#pragma once

#include <arpa/inet.h>
#include <openssl/core_names.h>
#include <openssl/ecdsa.h>
#include <openssl/rsa.h>
#include <signal.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <mutex>
#include <nlohmann/json.hpp>
#include <thread>

#include "quorate/plugin/base64.h"
#include "support/process.h"
#include "support/tls/pki.h"

namespace quorate::test {

using Json = nlohmann::json;

inline std::string base64url(std::string_view bytes) {
  std::string text;
  plugin::append_base64(bytes, &text, plugin::Base64::kUrl);
  return text;
}

class SigningKey {
 public:
  // `bits`: 256, 384 or 521 for a curve, and otherwise RSA.
  explicit SigningKey(std::string id, size_t bits = 256)
      : id_(std::move(id)),
        curve_(bits <= 521 ? "P-" + std::to_string(bits) : ""),
        bytes_((bits + 7) / 8),
        key_(curve_.empty() ? EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", bits)
                            : EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", curve_.c_str()),
             EVP_PKEY_free) {}

  Json jwk() const {
    if (curve_.empty())
      return {{"kid", id_}, {"kty", "RSA"}, {"n", number("n", bytes_)}, {"e", number("e", 3)}};
    return {{"kid", id_},
            {"kty", "EC"},
            {"crv", curve_},
            {"x", number("qx", bytes_)},
            {"y", number("qy", bytes_)}};
  }

  // `header` changes the usual one; null removes a field.
  std::string sign(const Json& claims, const Json& header = Json::object()) const {
    Json whole = {{"alg", curve_.empty() ? "RS256" : "ES256"}, {"kid", id_}};
    whole.merge_patch(header);
    const std::string algorithm = whole.value("alg", "RS256");
    const std::string text = base64url(whole.dump()) + "." + base64url(claims.dump());
    const std::string digest = algorithm.size() == 5 ? "SHA" + algorithm.substr(2) : "SHA256";
    const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
    EVP_PKEY_CTX* parameters = nullptr;
    EVP_DigestSignInit_ex(context.get(), &parameters, digest.c_str(), nullptr, nullptr, key_.get(), nullptr);
    if (algorithm.starts_with("PS")) {
      EVP_PKEY_CTX_set_rsa_padding(parameters, RSA_PKCS1_PSS_PADDING);
      EVP_PKEY_CTX_set_rsa_pss_saltlen(parameters, RSA_PSS_SALTLEN_DIGEST);
    }
    unsigned char signature[1024];
    size_t size = sizeof signature;
    if (EVP_DigestSign(context.get(), signature, &size, reinterpret_cast<const unsigned char*>(text.data()),
                       text.size()) != 1)
      throw std::runtime_error("cannot sign");
    if (curve_.empty()) return text + "." + base64url({reinterpret_cast<char*>(signature), size});
    const unsigned char* der = signature;
    const std::unique_ptr<ECDSA_SIG, decltype(&ECDSA_SIG_free)> pair(
        d2i_ECDSA_SIG(nullptr, &der, static_cast<long>(size)), ECDSA_SIG_free);
    return text + "." +
           base64url(padded(ECDSA_SIG_get0_r(pair.get()), bytes_) +
                     padded(ECDSA_SIG_get0_s(pair.get()), bytes_));
  }

 private:
  static std::string padded(const BIGNUM* value, size_t size) {
    std::string bytes(size, '\0');
    BN_bn2binpad(value, reinterpret_cast<unsigned char*>(bytes.data()), static_cast<int>(size));
    return bytes;
  }
  std::string number(const char* name, size_t size) const {
    BIGNUM* value = nullptr;
    if (EVP_PKEY_get_bn_param(key_.get(), name, &value) != 1) throw std::runtime_error(name);
    const std::unique_ptr<BIGNUM, decltype(&BN_free)> owner(value, BN_free);
    return base64url(padded(value, size));
  }

  std::string id_, curve_;
  size_t bytes_;
  std::shared_ptr<EVP_PKEY> key_;
};

// [thread-safe]
class Issuer {
 public:
  static constexpr char kDiscovery[] = "/.well-known/openid-configuration";

  explicit Issuer(const CertificateSpec& certificate = {}) {
    signal(SIGPIPE, SIG_IGN);
    const Credential authority = Credential::authority("issuer CA"), server = authority.issue(certificate);
    authority.write(dir / "ca");
    SSL_CTX_use_certificate(context_.get(), server.certificate.get());
    SSL_CTX_use_PrivateKey(context_.get(), server.key.get());
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    socklen_t size = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    if (bind(listener_, generic, size) != 0 || listen(listener_, 64) != 0 ||
        getsockname(listener_, generic, &size) != 0)
      throw std::runtime_error("cannot listen");
    url = "https://127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    serve(kDiscovery, Json{{"issuer", url}, {"jwks_uri", url + "/keys"}}.dump());
    thread_ = std::thread([this] {
      for (int fd = 0; (fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC)) >= 0; close(fd)) respond(fd);
    });
  }
  ~Issuer() {
    is_hanging = false;
    shutdown(listener_, SHUT_RDWR);
    thread_.join();
    close(listener_);
  }

  void serve(const std::string& path, const std::string& body, const std::string& status = "200 OK") {
    const std::lock_guard lock(mutex_);
    responses_[path] = "HTTP/1.1 " + status + "\r\nContent-Length: " + std::to_string(body.size()) +
                       "\r\nConnection: close\r\n\r\n" + body;
  }
  void publish(const std::vector<Json>& keys) { serve("/keys", Json{{"keys", keys}}.dump()); }
  std::string last_request() {
    const std::lock_guard lock(mutex_);
    return last_request_;
  }

  const TempDir dir;  // has ca.crt
  std::string url;
  std::atomic<int> key_requests{0};
  std::atomic<bool> is_hanging{false};

 private:
  void respond(int fd) {
    wait_until(Millis(60'000), [this] { return !is_hanging; });
    const std::unique_ptr<SSL, decltype(&SSL_free)> ssl(SSL_new(context_.get()), SSL_free);
    SSL_set_fd(ssl.get(), fd);
    if (SSL_accept(ssl.get()) != 1) return;
    std::string request, response;
    for (char c = 0; !request.ends_with("\r\n\r\n"); request += c)
      if (SSL_read(ssl.get(), &c, 1) != 1) return;
    const std::string path = request.substr(4, request.find(' ', 4) - 4);
    {
      const std::lock_guard lock(mutex_);
      last_request_ = request;
      response =
          responses_.contains(path) ? responses_[path] : "HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n";
      if (path == "/keys") ++key_requests;
    }
    SSL_write(ssl.get(), response.data(), static_cast<int>(response.size()));
  }

  const std::shared_ptr<SSL_CTX> context_{SSL_CTX_new(TLS_server_method()), SSL_CTX_free};
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::mutex mutex_;
  std::map<std::string, std::string> responses_;
  std::string last_request_;
  std::thread thread_;
};

}  // namespace quorate::test
