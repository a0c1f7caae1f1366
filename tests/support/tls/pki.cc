#include "pki.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <stdexcept>

#include "support/process.h"

namespace quorate::test {
namespace {

void must(bool is_ok, const char* what) {
  if (!is_ok) throw std::runtime_error(std::string(what) + ": " + ERR_error_string(ERR_get_error(), nullptr));
}

template <typename Print>
std::string printed(Print print) {
  const std::shared_ptr<BIO> bio(BIO_new(BIO_s_mem()), BIO_free);
  must(print(bio.get()) > 0, "print");
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

std::shared_ptr<BIO> reader_of(const std::string& bytes) {
  return {BIO_new_mem_buf(bytes.data(), static_cast<int>(bytes.size())), BIO_free};
}

void add_extensions(const CertificateSpec& spec, X509* certificate, X509* issuer) {
  std::map<std::string, std::string> all = {
      {"basicConstraints", spec.is_ca ? "critical,CA:TRUE" : "critical,CA:FALSE"},
      {"keyUsage", spec.is_ca ? "critical,digitalSignature,keyCertSign,cRLSign"
                              : "critical,digitalSignature,keyEncipherment"},
      {"extendedKeyUsage", spec.is_ca ? "" : spec.usage},
      {"subjectAltName", spec.is_ca ? "" : spec.names}};
  for (const std::string& text : spec.extensions)
    all[text.substr(0, text.find('='))] = text.substr(text.find('=') + 1);
  const std::shared_ptr<CONF> sections(NCONF_new(nullptr), NCONF_free);
  must(NCONF_load_bio(sections.get(), reader_of("[other]\nO=other\n").get(), nullptr) == 1, "sections");
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  X509V3_set_nconf(&context, sections.get());
  for (const auto& [name, value] : all) {
    if (value.empty()) continue;
    const std::shared_ptr<X509_EXTENSION> extension(
        X509V3_EXT_nconf(sections.get(), &context, name.c_str(), value.c_str()), X509_EXTENSION_free);
    must(extension && X509_add_ext(certificate, extension.get(), -1) == 1, value.c_str());
  }
}

void sign(const CertificateSpec& spec, X509* certificate, EVP_PKEY* key) {
  const std::shared_ptr<EVP_MD_CTX> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  EVP_PKEY_CTX* signer = nullptr;
  must(EVP_DigestSignInit_ex(context.get(), &signer, spec.digest, nullptr, nullptr, key, nullptr) == 1,
       "digest");
  if (spec.pss_salt_bytes != 0) {
    EVP_PKEY_CTX_set_rsa_padding(signer, RSA_PKCS1_PSS_PADDING);
    EVP_PKEY_CTX_set_rsa_pss_saltlen(signer, spec.pss_salt_bytes);
  }
  must(X509_sign_ctx(certificate, context.get()) > 0, "sign");
}

}  // namespace

Credential Credential::make(const CertificateSpec& spec, const Credential* issuer) {
  static std::atomic<long> serial = 1000;
  Credential made;
  made.key = spec.key;
  if (!made.key)
    made.key.reset(spec.is_rsa ? EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", size_t{2048})
                               : EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"),
                   EVP_PKEY_free);
  made.certificate.reset(X509_new(), X509_free);
  X509* x = made.certificate.get();
  const Credential& signer = issuer != nullptr ? *issuer : made;
  X509_set_version(x, X509_VERSION_3);
  ASN1_INTEGER_set(X509_get_serialNumber(x), ++serial);
  const std::shared_ptr<X509_NAME> name(X509_NAME_new(), X509_NAME_free);
  X509_NAME_add_entry_by_txt(name.get(), "CN", MBSTRING_UTF8,
                             reinterpret_cast<const unsigned char*>(spec.common_name.data()),
                             static_cast<int>(spec.common_name.size()), -1, 0);
  X509_set_subject_name(x, name.get());
  X509_set_issuer_name(x, X509_get_subject_name(signer.certificate.get()));
  X509_time_adj_ex(X509_getm_notBefore(x), spec.from_days, 0, nullptr);
  X509_time_adj_ex(X509_getm_notAfter(x), spec.until_days, 0, nullptr);
  X509_set_pubkey(x, made.key.get());
  add_extensions(spec, x, signer.certificate.get());
  if (spec.edit) spec.edit(x);
  sign(spec, x, signer.key.get());
  made.cert_pem = printed([&](BIO* bio) { return PEM_write_bio_X509(bio, x); });
  made.key_pem = printed([&](BIO* bio) {
    const bool has_own_format =
        EVP_PKEY_is_a(made.key.get(), "RSA") == 1 || EVP_PKEY_is_a(made.key.get(), "EC") == 1;
    const auto write = has_own_format ? PEM_write_bio_PrivateKey_traditional : PEM_write_bio_PrivateKey;
    return write(bio, made.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  return made;
}

Credential Credential::authority(const std::string& name, bool is_rsa) {
  return make({.common_name = name, .until_days = 3650, .is_ca = true, .is_rsa = is_rsa}, nullptr);
}

std::string Credential::revocation_list(const std::vector<Credential>& revoked, bool as_pem) const {
  const std::shared_ptr<X509_CRL> list(X509_CRL_new(), X509_CRL_free);
  const std::shared_ptr<ASN1_TIME> now(X509_gmtime_adj(nullptr, 0), ASN1_TIME_free);
  X509_CRL_set_version(list.get(), X509_CRL_VERSION_2);
  X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(certificate.get()));
  X509_CRL_set1_lastUpdate(list.get(), now.get());
  for (const Credential& credential : revoked) {
    X509_REVOKED* entry = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(credential.certificate.get()));
    X509_REVOKED_set_revocationDate(entry, now.get());
    X509_CRL_add0_revoked(list.get(), entry);
  }
  must(X509_CRL_sign(list.get(), key.get(), EVP_sha256()) > 0, "sign");
  return printed([&](BIO* bio) {
    return as_pem ? PEM_write_bio_X509_CRL(bio, list.get()) : i2d_X509_CRL_bio(bio, list.get());
  });
}

std::string Credential::write(const std::string& path) const {
  write_text(path + ".crt", cert_pem);
  write_text(path + ".key", key_pem);
  chmod((path + ".key").c_str(), 0600);
  return path;
}

TlsClientOptions presenting(const Credential& credential) {
  return {.cert_pem = credential.cert_pem, .key_pem = credential.key_pem};
}

std::shared_ptr<SSL_CTX> client_context(const TlsClientOptions& options) {
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  SSL_CTX_set_security_level(context.get(), 0);                   // to offer what the server must refuse
  SSL_CTX_set1_groups_list(context.get(), "X25519:P-256:P-384");  // in the order of gRPC's clients
  SSL_CTX_set_min_proto_version(context.get(), options.min_version);
  SSL_CTX_set_max_proto_version(context.get(), options.max_version);
  if (!options.ciphers.empty())
    must(SSL_CTX_set_cipher_list(context.get(), options.ciphers.c_str()) == 1, "ciphers");
  if (!options.cert_pem.empty()) {
    const auto chain = reader_of(options.cert_pem);
    const std::shared_ptr<X509> leaf(PEM_read_bio_X509(chain.get(), nullptr, nullptr, nullptr), X509_free);
    const std::shared_ptr<EVP_PKEY> key(
        PEM_read_bio_PrivateKey(reader_of(options.key_pem).get(), nullptr, nullptr, nullptr), EVP_PKEY_free);
    must(SSL_CTX_use_cert_and_key(context.get(), leaf.get(), key.get(), nullptr, 1) == 1, "certificate");
    while (X509* next = PEM_read_bio_X509(chain.get(), nullptr, nullptr, nullptr))
      SSL_CTX_add0_chain_cert(context.get(), next);
  }
  SSL_CTX_set_alpn_protos(context.get(), reinterpret_cast<const unsigned char*>(options.alpn.data()),
                          static_cast<unsigned int>(options.alpn.size()));
  return context;
}

}  // namespace quorate::test
