// A client's verified certificate, from the Filter that has verified it to the plugins that name the client.
#pragma once

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

// The names are as the certificate has them, and may hold any bytes. A Filter may leave out names for which
// the trust anchor may not vouch. `subject` and `chain` are always complete.
struct ClientCertificateInfo {
  uint64_t struct_size = sizeof(ClientCertificateInfo);
  ByteView subject;  // as in RFC 2253: "CN=ann,O=Example"
  ByteView common_name;
  View<ByteView> organizations, organizational_units;
  View<ByteView> uris, dns_names, emails;
  View<ByteView> ip_addresses;  // 4 or 16 bytes each
  // In DER: the path that was verified, from the client's certificate to the trust anchor. Other
  // certificates that the client has sent are left out.
  View<ByteView> chain;
};

// After secured(), a Filter answers query() for it if it has verified a client. It is an object of its own,
// which the host retains, and uses also while the Filter is on another thread.
class ClientCertificate : public Object {
 public:
  static constexpr const char* kId = "quorate.auth.client_certificate/1";
  // [loop, no-block] The result, and all that it refers to, lives as long as this object.
  virtual const ClientCertificateInfo& info() noexcept = 0;

 protected:
  ~ClientCertificate() = default;
};

// Offered by a root object, under the rules of Identity. For a client with a verified certificate it is asked
// in place of that plugin's Identity.
class CertificateIdentity {
 public:
  static constexpr const char* kId = "quorate.auth.certificate_identity/1";
  // [loop, no-block] `certificate` is borrowed for the call.
  virtual Status identify(const ConnectionInfo& connection, const ClientCertificateInfo& certificate,
                          PrincipalSink* sink) noexcept = 0;

 protected:
  ~CertificateIdentity() = default;
};

}  // namespace quorate::plugin
