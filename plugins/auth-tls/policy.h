// Whom an endpoint presents itself as and whom it accepts, at one moment. Every listener of a role and every
// transport on it share one Policy; a reload makes a new one.
#pragma once

#include <openssl/ssl.h>

#include <mutex>

#include "libs/x509/chain.h"
#include "libs/x509/pem.h"
#include "options.h"
#include "quorate/plugin/auth_channel.h"
#include "trust_domains.h"

namespace quorate::tls {

using x509::Certificate;
using x509::Owned;

struct KeyPair {
  std::vector<Certificate> chain;  // the leaf first; empty: none
  x509::Key key;
};

// The contents of an endpoint's files.
struct Credentials {
  KeyPair serving, dialling;
  std::vector<Certificate> authorities;          // empty: the system's
  std::shared_ptr<const x509::Serials> revoked;  // null: no list
};

// One connection's part in its handshake. The SSL's app data points to it.
struct Handshake {
  plugin::Side side = plugin::Side::kServer;
  std::string server_name;
  std::string alpn;  // in wire format
  // Results:
  std::vector<std::string> serials;  // of the certificates that the other side presented
  std::vector<Certificate> chain;    // as it was verified
  std::string rejection;             // why they were rejected
};

// [thread-safe]
class Policy {
 public:
  Policy(EndpointOptions options, ProtocolOptions protocol, Credentials credentials)
      : options_(std::move(options)),
        protocol_(std::move(protocol)),
        credentials_(std::move(credentials)),
        verifier_(credentials_.authorities, "--" + options_.ca.option) {}

  const EndpointOptions& options() const { return options_; }
  const Credentials& credentials() const { return credentials_; }
  const TrustDomains& trust_domains() const { return trust_domains_; }
  bool can_serve() const { return !credentials_.serving.chain.empty(); }

  // OpenSSL's context for that side, owned by this. It is made on first use, which may block, so that a
  // member without TLS never initializes OpenSSL. Errors: invalid, for a certificate that OpenSSL does not
  // accept.
  plugin::Status context(plugin::Side side, SSL_CTX** out);

  const x509::Verifier& verifier() const { return verifier_; }
  // By the lists of allowed names.
  bool is_allowed(X509* certificate) const;
  // The first of `serials` that is revoked, or null.
  const std::string* find_revoked(const std::vector<std::string>& serials) const;

  // Whether a peer's verified certificate belongs to the address it connects from. May block for DNS.
  plugin::Status check_address(X509* certificate, const std::string& address,
                               plugin::HostNameCheck* names) const;

 private:
  plugin::Status configure(plugin::Side side, SSL_CTX* context);
  static int verify(X509_STORE_CTX* store, void* policy) noexcept;
  int verdict(X509_STORE_CTX* store, Handshake* handshake, std::string* why) const;

  const EndpointOptions options_;
  const ProtocolOptions protocol_;
  const Credentials credentials_;
  const TrustDomains trust_domains_{credentials_.authorities, options_.has_uri_users()};
  const x509::Verifier verifier_;
  std::mutex mutex_;  // guards the contexts
  Owned<SSL_CTX, SSL_CTX_free> server_, client_;
};

// The Policy in force. [thread-safe]
class CurrentPolicy {
 public:
  std::shared_ptr<Policy> get() const {
    const std::lock_guard lock(mutex_);
    return policy_;
  }
  void set(std::shared_ptr<Policy> policy) {
    const std::lock_guard lock(mutex_);
    policy_.swap(policy);
    ++version_;
  }
  uint64_t version() const { return version_.load(); }

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<Policy> policy_;
  std::atomic<uint64_t> version_ = 0;
};

}  // namespace quorate::tls
