#include "x509/certificate.h"

#include <openssl/err.h>
#include <openssl/pem.h>

namespace quorate::x509 {
namespace {

template <typename Print>
std::string printed(Print print) {
  const Owned<BIO, BIO_free> bio(BIO_new(BIO_s_mem()));
  if (!bio || print(bio.get()) <= 0) return {};
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

bool add_extension(X509* certificate, int nid, const char* value) {
  const Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, nullptr, nid, value));
  return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
}

bool add_hosts(X509* certificate, const std::vector<std::string>& hosts) {
  if (hosts.empty()) return true;
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(GENERAL_NAMES_new());
  for (const std::string& host : hosts) {
    const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> ip(a2i_IPADDRESS(host.c_str()));
    GENERAL_NAME* name =
        a2i_GENERAL_NAME(nullptr, nullptr, nullptr, ip ? GEN_IPADD : GEN_DNS, host.c_str(), 0);
    if (name == nullptr || sk_GENERAL_NAME_push(names.get(), name) <= 0) return false;
  }
  return X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, 0) == 1;
}

}  // namespace

bool make_self_signed(const std::vector<std::string>& hosts, int64_t now_s, uint64_t years,
                      std::string* cert_pem, std::string* key_pem) {
  constexpr uint64_t kMaxYears = 7000;  // a certificate's year has four digits
  const Owned<EVP_PKEY, EVP_PKEY_free> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  const Owned<X509, X509_free> owner(X509_new());
  const Owned<BIGNUM, BN_free> serial(BN_new());
  X509* made = owner.get();
  if (!key || !owner || !serial) return false;
  X509_NAME* name = X509_get_subject_name(made);
  const auto* organization = reinterpret_cast<const unsigned char*>("quorate");
  const int days = static_cast<int>(std::min(years, kMaxYears) * 365);
  const bool is_made =
      X509_set_version(made, X509_VERSION_3) == 1 &&
      BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
      BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
      X509_NAME_add_entry_by_txt(name, "O", MBSTRING_ASC, organization, -1, -1, 0) == 1 &&
      X509_set_issuer_name(made, name) == 1 && X509_set_pubkey(made, key.get()) == 1 &&
      ASN1_TIME_adj(X509_getm_notBefore(made), now_s, 0, -300) != nullptr &&  // clocks differ a little
      ASN1_TIME_adj(X509_getm_notAfter(made), now_s, days, 0) != nullptr &&
      add_extension(made, NID_basic_constraints, "critical,CA:TRUE") &&  // clients may give it as their CA
      add_extension(made, NID_key_usage, "critical,digitalSignature,keyCertSign") &&
      add_extension(made, NID_ext_key_usage, "serverAuth,clientAuth") && add_hosts(made, hosts) &&
      X509_sign(made, key.get(), EVP_sha256()) > 0;
  if (!is_made) return false;
  *cert_pem = to_pem(made);
  *key_pem = to_pem(key.get());
  return !cert_pem->empty() && !key_pem->empty();
}

std::string to_pem(const X509* certificate) {
  return printed([&](BIO* bio) { return PEM_write_bio_X509(bio, certificate); });
}

std::string to_pem(const EVP_PKEY* key) {
  return printed(
      [&](BIO* bio) { return PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

std::string_view bytes_of(const ASN1_STRING* string) {
  if (string == nullptr) return {};
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(string)),
          static_cast<size_t>(ASN1_STRING_length(string))};
}

std::string_view der_of(const X509_NAME* name) {
  const unsigned char* der = nullptr;
  size_t size = 0;
  if (X509_NAME_get0_der(name, &der, &size) != 1) throw std::bad_alloc();
  return {reinterpret_cast<const char*>(der), size};
}

std::string hex_of(const ASN1_INTEGER* number) {
  return printed([&](BIO* bio) { return i2a_ASN1_INTEGER(bio, number); });
}

std::string serial_of(const X509* certificate) { return hex_of(X509_get0_serialNumber(certificate)); }

std::string name_text(const X509_NAME* name) {
  constexpr size_t kMaxLength = 200;
  return printed([&](BIO* bio) { return X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253); })
      .substr(0, kMaxLength);
}

std::string describe(const X509* certificate) {
  return "certificate '" + name_text(X509_get_subject_name(certificate)) + "' ";
}

std::string common_name(const X509* certificate) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  int last = -1;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) last = at;
  if (last < 0) return {};
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
  if (size < 0) return {};
  std::string name(reinterpret_cast<const char*>(utf8), static_cast<size_t>(size));
  OPENSSL_free(utf8);
  return name;
}

int64_t unix_seconds(const ASN1_TIME* time) {
  const Owned<ASN1_TIME, ASN1_TIME_free> epoch(ASN1_TIME_set(nullptr, 0));
  int days = 0, seconds = 0;
  ASN1_TIME_diff(&days, &seconds, epoch.get(), time);
  return int64_t{days} * 86400 + seconds;
}

std::string time_text(const ASN1_TIME* time) {
  return printed([&](BIO* bio) { return ASN1_TIME_print_ex(bio, time, ASN1_DTFLGS_ISO8601); });
}

std::string openssl_error() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown OpenSSL error";
}

}  // namespace quorate::x509
