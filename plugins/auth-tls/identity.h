// Who a client is, by its verified certificate.
#pragma once

#include "options.h"
#include "quorate/plugin/auth_certificate.h"
#include "x509/certificate.h"

namespace quorate::tls {

// `chain` begins with the client's own. It is decoded only if somebody asks.
plugin::Ref<plugin::ClientCertificate> make_client_certificate(std::vector<x509::Certificate> chain);

// By the first of `sources` that the certificate has. Empty: it names no user.
std::string user_of(const X509* certificate, const std::vector<std::string>& sources);

// Each role once. The result refers to `rules`.
std::vector<plugin::ByteView> roles_of(const plugin::ClientCertificateInfo& certificate,
                                       const RoleRules& rules);

}  // namespace quorate::tls
