#include "libs/x509/certificate.h"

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

}  // namespace

std::string to_pem(const X509* certificate) {
  return printed([&](BIO* bio) { return PEM_write_bio_X509(bio, certificate); });
}

std::string to_pem(const EVP_PKEY* key) {
  return printed(
      [&](BIO* bio) { return PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

std::string to_pem(const X509_CRL* list) {
  return printed([&](BIO* bio) { return PEM_write_bio_X509_CRL(bio, list); });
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

std::string name_text(const X509_NAME* name, size_t max_size) {
  return printed([&](BIO* bio) { return X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253); })
      .substr(0, max_size);
}

std::string describe(const X509* certificate) {
  return "certificate '" + name_text(X509_get_subject_name(certificate)) + "' ";
}

std::vector<std::string> subject_values(const X509* certificate, int nid) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  std::vector<std::string> values;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, nid, at)) >= 0;) {
    unsigned char* utf8 = nullptr;
    const int size = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    values.emplace_back();
    if (size > 0) values.back().assign(reinterpret_cast<const char*>(utf8), static_cast<size_t>(size));
    OPENSSL_free(utf8);
  }
  return values;
}

std::string common_name(const X509* certificate) {
  const std::vector<std::string> names = subject_values(certificate, NID_commonName);
  return names.empty() ? std::string() : names.back();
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
