// Verifies certificate chains by the rules of Go's crypto/x509, which are etcd's. OpenSSL decodes the
// certificates, and checks signatures and certificate policies. See README.md.
#pragma once

#include <mutex>
#include <optional>

#include "libs/x509/certificate.h"

namespace quorate::x509 {

enum class Usage : uint8_t { kClient, kServer };

struct Rejection {
  int code = X509_V_ERR_UNSPECIFIED;  // chooses the TLS alert
  std::string text;                   // names the certificate at fault
};

// [thread-safe]
class Verifier {
 public:
  // Each of `authorities` is a trust anchor. If there are none, the system's are read on first use, which
  // blocks. `source` stands for them in messages, as in "is not in SOURCE".
  Verifier(std::vector<Certificate> authorities, std::string source);

  // `presented` is the leaf, then any intermediates in any order; it is borrowed for the call, and must not
  // be empty. Host names and revocation are the caller's to check. Nothing: a valid chain exists. It is
  // stored in `path`, the leaf first, unless that is null.
  std::optional<Rejection> verify(const std::vector<X509*>& presented, Usage usage, int64_t now_s,
                                  std::vector<Certificate>* path = nullptr) const;

 private:
  class Search;
  std::vector<Certificate> find_authorities(const X509_NAME* subject) const;

  const std::vector<Certificate> authorities_;
  const std::string source_;
  mutable std::once_flag system_once_;
  mutable Owned<X509_STORE, X509_STORE_free> system_;
};

}  // namespace quorate::x509
