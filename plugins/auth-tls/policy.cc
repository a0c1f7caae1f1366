#include "policy.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>

#include "libs/x509/names.h"

namespace quorate::tls {
namespace {

using plugin::Code;
using plugin::Side;
using plugin::Status;
using x509::common_name;
using x509::covers_host;
using x509::describe;
using x509::openssl_error;

constexpr size_t kMaxAuthorityNameBytes = 16u << 10;

Handshake* handshake_of(const SSL* ssl) { return static_cast<Handshake*>(SSL_get_app_data(ssl)); }

// Without a common protocol the first bytes decide, as on a plaintext port.
int select_alpn(SSL* ssl, const unsigned char** out, unsigned char* out_size, const unsigned char* offered,
                unsigned int offered_size, void*) {
  const std::string& ours = handshake_of(ssl)->alpn;
  if (ours.empty() || offered_size == 0) return SSL_TLSEXT_ERR_NOACK;
  const int result = SSL_select_next_proto(const_cast<unsigned char**>(out), out_size,
                                           reinterpret_cast<const unsigned char*>(ours.data()),
                                           static_cast<unsigned int>(ours.size()), offered, offered_size);
  return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

bool use_pair(SSL_CTX* context, const KeyPair& pair) {
  if (pair.chain.empty()) return true;
  if (SSL_CTX_use_certificate(context, pair.chain[0].get()) != 1) return false;
  for (size_t i = 1; i < pair.chain.size(); ++i)
    if (SSL_CTX_add1_chain_cert(context, pair.chain[i].get()) != 1) return false;
  return SSL_CTX_use_PrivateKey(context, pair.key.get()) == 1;
}

// The signatures and issuers of our own chain are for the other side to judge, which may not need them all.
// OpenSSL's default, passed as `fallback`, decides the rest.
int is_secure(const SSL* ssl, const SSL_CTX* context, int operation, int bits, int nid, void* other,
              void* fallback) {
  if (operation == SSL_SECOP_CA_MD || operation == SSL_SECOP_CA_KEY) return 1;
  return reinterpret_cast<decltype(&is_secure)>(fallback)(ssl, context, operation, bits, nid, other, nullptr);
}

// A client with several certificates chooses by these names. Some clients refuse a long list.
bool name_authorities(SSL_CTX* context, const std::vector<Certificate>& authorities) {
  size_t bytes = 0;
  for (const Certificate& authority : authorities)
    bytes += x509::der_of(X509_get_subject_name(authority.get())).size() + 2;
  return bytes > kMaxAuthorityNameBytes ||
         std::all_of(authorities.begin(), authorities.end(), [&](const Certificate& authority) {
           return SSL_CTX_add_client_CA(context, authority.get()) == 1;
         });
}

// "10.0.0.1:2380" or "[::1]:2380" without the port.
std::string ip_of(const std::string& address) {
  const std::string host = address.substr(0, address.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

}  // namespace

Status Policy::context(Side side, SSL_CTX** out) {
  const std::lock_guard lock(mutex_);
  auto& kept = side == Side::kServer ? server_ : client_;
  if (!kept) {
    Owned<SSL_CTX, SSL_CTX_free> made(
        SSL_CTX_new(side == Side::kServer ? TLS_server_method() : TLS_client_method()));
    if (!made) return Status(Code::kInternal, "cannot initialize OpenSSL: " + openssl_error());
    if (Status s = configure(side, made.get()); !s.ok()) return s;
    kept = std::move(made);
  }
  *out = kept.get();
  return {};
}

Status Policy::configure(Side side, SSL_CTX* context) {
  const bool is_server = side == Side::kServer;
  // No resumption: each connection's certificate is checked against the files of that moment.
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  if (SSL_CTX_set_min_proto_version(context, protocol_.min_version) != 1 ||
      SSL_CTX_set_max_proto_version(context, protocol_.max_version) != 1 ||
      SSL_CTX_set_ciphersuites(
          context, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256") != 1 ||
      (!protocol_.ciphers.empty() && SSL_CTX_set_cipher_list(context, protocol_.ciphers.c_str()) != 1))
    return Status(Code::kInvalid, "--cipher-suites: " + openssl_error());
  SSL_CTX_set0_security_ex_data(context, reinterpret_cast<void*>(SSL_CTX_get_security_callback(context)));
  SSL_CTX_set_security_callback(context, is_secure);
  const bool has_own_pair = !is_server && !credentials_.dialling.chain.empty();
  if (!use_pair(context, has_own_pair ? credentials_.dialling : credentials_.serving)) {
    const NamedFile& file = has_own_pair ? options_.dial_cert : options_.cert;
    return Status(Code::kInvalid, "--" + file.option + ": " + file.path +
                                      " cannot be used: " + openssl_error() + " (RSA keys need 2048 bits)");
  }
  if (is_server) SSL_CTX_set_alpn_select_cb(context, select_alpn, nullptr);
  // With --peer-auto-tls there is no authority to verify against: it only encrypts.
  if (is_server ? !options_.requires_client_cert() : options_.auto_tls) return {};
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_cert_verify_callback(context, verify, this);
  if (is_server && !name_authorities(context, credentials_.authorities))
    return Status(Code::kInvalid, "--" + options_.ca.option + ": " + openssl_error());
  return {};
}

int Policy::verify(X509_STORE_CTX* store, void* policy) noexcept {
  Handshake* handshake = handshake_of(
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx())));
  const int error = static_cast<Policy*>(policy)->verdict(store, handshake, &handshake->rejection);
  X509_STORE_CTX_set_error(store, error);  // chooses the alert
  return error == X509_V_OK ? 1 : 0;
}

int Policy::verdict(X509_STORE_CTX* store, Handshake* handshake, std::string* why) const {
  X509* leaf = X509_STORE_CTX_get0_cert(store);
  std::vector<X509*> presented = {leaf};
  const STACK_OF(X509)* all = X509_STORE_CTX_get0_untrusted(store);
  for (int i = 0; i < sk_X509_num(all); ++i)
    if (sk_X509_value(all, i) != leaf) presented.push_back(sk_X509_value(all, i));
  const x509::Usage usage = handshake->side == Side::kServer ? x509::Usage::kClient : x509::Usage::kServer;
  if (const auto rejection = verifier_.verify(presented, usage, std::time(nullptr), &handshake->chain)) {
    *why = rejection->text;
    return rejection->code;
  }
  handshake->serials.clear();
  for (const X509* certificate : presented) handshake->serials.push_back(x509::serial_of(certificate));
  if (const std::string* serial = find_revoked(handshake->serials)) {
    *why = describe(leaf) + "is revoked: serial " + *serial + " is in --" + options_.crl.option;
    return X509_V_ERR_CERT_REVOKED;
  }
  if (handshake->side == Side::kClient && !covers_host(leaf, handshake->server_name)) {
    *why = describe(leaf) + "is not valid for " + handshake->server_name +
           ": add it as a subject alternative name";
    return X509_V_ERR_HOSTNAME_MISMATCH;
  }
  // A consumer that stops at the NUL would see another user's name.
  if (common_name(leaf).find('\0') != std::string::npos) {
    *why = describe(leaf) + "has a NUL in its common name";
    return X509_V_ERR_CERT_REJECTED;
  }
  if (is_allowed(leaf)) return X509_V_OK;
  *why = describe(leaf) + "does not match " + (options_.is_peer ? "--peer" : "--client") + "-cert-allowed-" +
         (options_.allowed_cns.empty() ? "hostname" : "cn");
  return X509_V_ERR_CERT_REJECTED;
}

bool Policy::is_allowed(X509* certificate) const {
  const std::vector<std::string>&names = options_.allowed_cns, &hosts = options_.allowed_hostnames;
  if (!names.empty()) return std::find(names.begin(), names.end(), common_name(certificate)) != names.end();
  return hosts.empty() || std::any_of(hosts.begin(), hosts.end(), [&](const std::string& host) {
           return covers_host(certificate, host);
         });
}

// By serial number alone, as etcd does: the list is the operator's own file, so its signature is not checked.
const std::string* Policy::find_revoked(const std::vector<std::string>& serials) const {
  if (!credentials_.revoked) return nullptr;
  for (const std::string& serial : serials)
    if (credentials_.revoked->contains(serial)) return &serial;
  return nullptr;
}

Status Policy::check_address(X509* certificate, const std::string& address,
                             plugin::HostNameCheck* names) const {
  if (!options_.is_peer || options_.skip_address_check || address.starts_with("unix:")) return {};
  const x509::Names listed = x509::alternative_names(certificate);
  const std::string ip = ip_of(address);
  // As in etcd, a certificate without any name is valid from everywhere.
  if ((listed.ips.empty() && listed.dns.empty()) || covers_host(certificate, ip)) return {};
  std::vector<plugin::ByteView> views;
  views.reserve(listed.dns.size());
  for (const std::string& name : listed.dns) views.emplace_back(name.data(), name.size());
  if (names != nullptr && !views.empty()) {
    const Status status = names->check_address({ip.data(), ip.size()}, {views.data(), views.size()});
    if (status.ok()) return {};
    if (status.code() != Code::kNotFound)
      return Status(Code::kRetryable, describe(certificate) + "cannot be compared with the address " + ip +
                                          ": " + status.text() +
                                          "; check the name servers, or add the address to the certificate");
  }
  return Status(Code::kInvalid, describe(certificate) +
                                    "has no subject alternative name that matches the address " + ip +
                                    "; add one. Behind NAT, set --peer-skip-client-san-verification, which "
                                    "accepts a trusted certificate from any address");
}

}  // namespace quorate::tls
