// Certificates and keys: owning pointers, and texts for messages. [thread-safe]
#pragma once

#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::x509 {

template <auto Free>
struct Deleter {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
template <typename T, auto Free>
using Owned = std::unique_ptr<T, Deleter<Free>>;

using Certificate = std::shared_ptr<X509>;
using Key = std::shared_ptr<EVP_PKEY>;

// In the plain form that every PEM reader takes. Empty: see openssl_error().
std::string to_pem(const X509* certificate);
std::string to_pem(const EVP_PKEY* key);
std::string to_pem(const X509_CRL* list);

// Null if the extension is absent or cannot be decoded. Only version 3 has extensions.
template <typename T, auto Free>
Owned<T, Free> extension(const X509* certificate, int nid) {
  if (X509_get_version(certificate) != X509_VERSION_3) return nullptr;
  return Owned<T, Free>(static_cast<T*>(X509_get_ext_d2i(certificate, nid, nullptr, nullptr)));
}

// The views live as long as their argument.
std::string_view bytes_of(const ASN1_STRING* string);
std::string_view der_of(const X509_NAME* name);

std::string hex_of(const ASN1_INTEGER* number);
std::string serial_of(const X509* certificate);                       // hexadecimal
std::string name_text(const X509_NAME* name, size_t max_size = 200);  // printable ASCII
std::string describe(const X509* certificate);     // "certificate 'CN=a' ", to begin a sentence
std::string common_name(const X509* certificate);  // the last one, as Go takes it; UTF-8
std::vector<std::string> subject_values(const X509* certificate, int nid);  // UTF-8; empty if undecodable
int64_t unix_seconds(const ASN1_TIME* time);
std::string time_text(const ASN1_TIME* time);  // "2027-01-31 12:00:00Z"

// The oldest error in this thread's queue, which it clears.
std::string openssl_error();

}  // namespace quorate::x509
