// Subject alternative names and name constraints, matched as by Go's crypto/x509. The common name is never a
// host name. [thread-safe]
#pragma once

#include "libs/x509/certificate.h"

namespace quorate::x509 {

// The kinds of name that Go knows.
struct Names {
  std::vector<std::string> dns, emails, uris;
  std::vector<std::string> ips;  // 4 or 16 bytes; in a constraint, followed by a mask of the same size
  bool has_other_kind = false;

  size_t size() const { return dns.size() + emails.size() + uris.size() + ips.size(); }
  bool empty() const { return size() == 0; }
};

Names alternative_names(const X509* certificate);

// Whether an alternative name covers `host`, a name or an IP address. A wildcard stands for one whole label.
bool covers_host(const X509* certificate, const std::string& host);

struct NameConstraints {
  bool is_present = false;
  Names permitted, excluded;
};

NameConstraints name_constraints(const X509* certificate);

// Whether Go can parse them.
bool is_well_formed(const Names& names);
bool is_well_formed(const NameConstraints& constraints);

// The first of `names` that the constraints forbid, as printable text; empty: none. More than 250,000
// comparisons count as a violation.
std::string find_violation(const NameConstraints& constraints, const Names& names);

}  // namespace quorate::x509
