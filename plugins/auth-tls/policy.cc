#include "policy.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>

namespace quorate::tls {
namespace {

using plugin::Code;
using plugin::Side;
using plugin::Status;

constexpr int kMaxChainDepth = 10;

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

std::string describe(const X509* certificate) {
  return "certificate '" + name_text(X509_get_subject_name(certificate)) + "' ";
}

std::string explain(int error, const X509* certificate, Side side, const EndpointOptions& options) {
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "expired at " + time_text(X509_get0_notAfter(certificate));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return "is not valid before " + time_text(X509_get0_notBefore(certificate)) + "; check the clocks";
    case X509_V_ERR_INVALID_PURPOSE:
      return std::string("has the wrong key usage: it needs ") +
             (side == Side::kServer ? "clientAuth" : "serverAuth");
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      return "is self-signed and not in --" + options.ca.option;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return "is signed by an unknown authority: '" + name_text(X509_get_issuer_name(certificate)) +
             "' is not in --" + options.ca.option + ", or an intermediate certificate is missing";
    default:
      return std::string("is invalid: ") + X509_verify_cert_error_string(error);
  }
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
  const bool has_own_pair = !is_server && !credentials_.dialling.chain.empty();
  if (!use_pair(context, has_own_pair ? credentials_.dialling : credentials_.serving)) {
    const NamedFile& file = has_own_pair ? options_.dial_cert : options_.cert;
    return Status(Code::kInvalid, "--" + file.option + ": " + file.path + " cannot be used: " +
                                      openssl_error() + " (RSA keys need 2048 bits, signatures SHA-256)");
  }
  if (is_server) SSL_CTX_set_alpn_select_cb(context, select_alpn, nullptr);
  // With --peer-auto-tls there is no authority to verify against: it only encrypts.
  if (is_server ? !options_.requires_client_cert() : options_.auto_tls) return {};
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_verify_depth(context, kMaxChainDepth);
  SSL_CTX_set_cert_verify_callback(context, verify, this);
  // As in Go, any certificate of the bundle is a trust anchor, also an intermediate one.
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
  if (options_.ca.path.empty()) SSL_CTX_set_default_verify_paths(context);
  for (const Certificate& authority : credentials_.authorities)
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority.get()) != 1)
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
  if (X509_verify_cert(store) != 1) {
    const int error = X509_STORE_CTX_get_error(store);
    const X509* current = X509_STORE_CTX_get_current_cert(store);
    const X509* culprit = current != nullptr ? current : leaf;
    *why = describe(culprit) + explain(error, culprit, handshake->side, options_);
    return error != X509_V_OK ? error : X509_V_ERR_UNSPECIFIED;
  }
  handshake->serials = {serial_of(leaf)};
  const STACK_OF(X509)* presented = X509_STORE_CTX_get0_untrusted(store);
  for (int i = 0; i < sk_X509_num(presented); ++i)
    if (sk_X509_value(presented, i) != leaf)
      handshake->serials.push_back(serial_of(sk_X509_value(presented, i)));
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

Status Policy::check_address(X509* certificate, const std::string& address, plugin::HostNames* names) const {
  if (!options_.is_peer || options_.skip_address_check || address.starts_with("unix:")) return {};
  const AlternativeNames listed = alternative_names(certificate);
  const std::string ip = ip_of(address);
  // As in etcd, a certificate without any name is valid from everywhere.
  if ((!listed.has_ip && listed.dns.empty()) || covers_host(certificate, ip)) return {};
  std::vector<plugin::ByteView> views;
  views.reserve(listed.dns.size());
  for (const std::string& name : listed.dns) views.emplace_back(name.data(), name.size());
  if (names != nullptr && !views.empty() &&
      names->address_has_name({ip.data(), ip.size()}, {views.data(), views.size()}))
    return {};
  return Status(Code::kInvalid, describe(certificate) +
                                    "has no subject alternative name that matches the address " + ip +
                                    "; add one, or set --peer-skip-client-san-verification");
}

}  // namespace quorate::tls
