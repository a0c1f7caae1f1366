// Certificates for tests, and a TLS client that shows what a server does with them. Errors throw.
#pragma once

#include <openssl/ssl.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace quorate::test {

struct CertificateSpec {
  std::string common_name = "client";
  std::string names = "IP:127.0.0.1,DNS:localhost";  // subject alternative names; empty: none
  std::string usage = "serverAuth,clientAuth";
  int from_days = -1, until_days = 365;  // from now
  bool is_ca = false;
  bool is_rsa = false;  // 2048 bits; otherwise P-256
  // "name=value" in OpenSSL's notation. Each replaces the usual extension of its name; no value removes it.
  std::vector<std::string> extensions{};
  std::shared_ptr<EVP_PKEY> key{};    // null: a new one
  const char* digest = "SHA256";      // null for an issuer with an Edwards key
  int pss_salt_bytes = 0;             // not 0: the issuer signs with RSA-PSS
  std::function<void(X509*)> edit{};  // runs before the signing
};

struct Credential {
  std::shared_ptr<X509> certificate;
  std::shared_ptr<EVP_PKEY> key;
  std::string cert_pem, key_pem;

  // `issuer` null: self-signed.
  static Credential make(const CertificateSpec& spec, const Credential* issuer);
  static Credential authority(const std::string& name, bool is_rsa = false);
  Credential issue(const CertificateSpec& spec = {}) const { return make(spec, this); }
  std::string revocation_list(const std::vector<Credential>& revoked, bool as_pem = false) const;
  // Writes `path`.crt and `path`.key, and returns `path`.
  std::string write(const std::string& path) const;
};

struct TlsClientOptions {
  std::string cert_pem, key_pem;  // empty: no certificate
  std::string alpn = "\x02h2";    // in wire format
  int min_version = 0, max_version = 0;
  std::string ciphers;  // of TLS 1.2 and older, in OpenSSL's notation
};
TlsClientOptions presenting(const Credential& credential);
std::shared_ptr<SSL_CTX> client_context(const TlsClientOptions& options);

// Blocks, for at most 20 s a call. Does not verify the server.
class TlsClient {
 public:
  // Connects to "127.0.0.1:port" or "unix:/path", and handshakes.
  TlsClient(const std::string& address, const TlsClientOptions& options)
      : TlsClient(client_context(options).get(), address) {}
  TlsClient(SSL_CTX* context, const std::string& address);
  ~TlsClient();
  TlsClient(const TlsClient&) = delete;
  TlsClient& operator=(const TlsClient&) = delete;

  bool write(const std::string& bytes);
  std::string read(size_t size);  // fewer: the connection has ended
  // Sends a transport's preface. True: the server responds to it.
  bool is_served(const std::string& preface);
  std::string server_common_name() const;
  const std::string& error() const { return error_; }  // OpenSSL's first
  SSL* ssl() const { return ssl_.get(); }

 private:
  bool check(bool is_ok);

  int fd_ = -1;
  std::shared_ptr<SSL> ssl_;
  std::string error_;
};

// HTTP/2's preface and empty SETTINGS.
const std::string& http2_preface();

}  // namespace quorate::test
