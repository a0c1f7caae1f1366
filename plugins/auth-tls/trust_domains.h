// Which of a client's names its root may vouch for, by the X.509-SVID standard. A PEM bundle does not say
// whose each root is, so a root belongs to the SPIFFE trust domain that its own URI names.
#pragma once

#include <set>

#include "libs/x509/certificate.h"

namespace quorate::tls {

struct TrustedNames {
  bool uris = true;
  bool others = true;  // the subject's fields, and alternative names of other kinds
};

// [thread-safe]
class TrustDomains {
 public:
  TrustDomains(const std::vector<x509::Certificate>& roots, bool has_uri_users);

  // Whether the root of a trust domain vouches for SPIFFE IDs alone. Other names belong to no domain, so any
  // partner could issue them.
  bool allows_only_ids() const { return has_uri_users_ && domains_.size() > 1; }
  // Whether only some roots name a domain. The others may belong to any, as the upstream CA of SPIRE does.
  bool is_partly_named() const { return has_uri_users_ && has_plain_root_ && !domains_.empty(); }

  // `chain` is a verified path, from the client's certificate to its root.
  TrustedNames trusted_names(const std::vector<x509::Certificate>& chain) const;

 private:
  const bool has_uri_users_;
  bool has_plain_root_ = false;
  std::set<std::string> domains_;
};

}  // namespace quorate::tls
