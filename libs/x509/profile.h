// What Go's crypto/x509 requires of a single certificate. OpenSSL decodes more than that. [thread-safe]
//
// The find functions return a problem that continues describe(certificate), or "".
#pragma once

#include "libs/x509/certificate.h"

namespace quorate::x509 {

// What Go refuses to parse. It spoils a presented list even if no chain needs that certificate.
std::string find_malformation(const X509* certificate);

// These concern the certificates of a chain.
std::string find_unknown_critical_extension(const X509* certificate);
std::string find_key_problem(const X509* certificate);
// Of the algorithm that its issuer signed it with.
std::string find_signature_problem(X509* certificate);
// Why it may not be an issuer with that many certificates between itself and the leaf.
std::string find_issuer_problem(const X509* certificate, bool is_trust_anchor, size_t intermediates);

// `usage` is NID_client_auth or NID_server_auth. The key usage and Netscape extensions do not count.
bool allows_usage(const X509* certificate, int usage);

}  // namespace quorate::x509
