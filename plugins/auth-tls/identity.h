// Who a client is, by its verified certificate.
#pragma once

#include "options.h"
#include "quorate/plugin/auth_certificate.h"
#include "trust_domains.h"

namespace quorate::tls {

// `chain` begins with the client's own. It is decoded only if somebody asks. Names that are not trusted
// are left out, so that neither a rule nor another plugin grants a role for them.
plugin::Ref<plugin::ClientCertificate> make_client_certificate(std::vector<x509::Certificate> chain,
                                                               TrustedNames trusted);

// By the first of `sources` that the certificate has. Empty: it names no user.
std::string user_of(const X509* certificate, TrustedNames trusted, const std::vector<std::string>& sources);

// Each role once. The result refers to `rules`.
std::vector<plugin::ByteView> roles_of(const plugin::ClientCertificateInfo& certificate,
                                       const RoleRules& rules);

}  // namespace quorate::tls
