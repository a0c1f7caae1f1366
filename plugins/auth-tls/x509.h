// Certificates, keys and revocation lists: owning pointers, parsing, and texts for messages. [thread-safe]
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::tls {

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
using Serials = std::set<std::string>;  // as serial_of() gives them

// Errors are invalid, and their texts continue a sentence that begins with the file's name.
plugin::Status parse_certificates(const std::string& pem, std::vector<Certificate>* out);
plugin::Status parse_key(const std::string& pem, Key* out);
// One list in DER, or any number in PEM.
plugin::Status parse_revocations(const std::string& bytes, Serials* out);

// A new key and a self-signed certificate for servers and clients, both as PEM. False: see openssl_error().
bool make_self_signed(const std::vector<std::string>& hosts, int64_t now_s, uint64_t years,
                      std::string* cert_pem, std::string* key_pem);

std::string serial_of(const X509* certificate);    // hexadecimal
std::string name_text(const X509_NAME* name);      // printable ASCII, of bounded length
std::string common_name(const X509* certificate);  // the last one, as Go takes it; UTF-8
int64_t unix_seconds(const ASN1_TIME* time);
std::string time_text(const ASN1_TIME* time);  // "2027-01-31 12:00:00Z"
// Whether a subject alternative name covers `host`, a name or an IP address. The common name does not count.
bool covers_host(X509* certificate, const std::string& host);

struct AlternativeNames {
  std::vector<std::string> dns;
  bool has_ip = false;
};
AlternativeNames alternative_names(const X509* certificate);

// The oldest error in this thread's queue, which it clears.
std::string openssl_error();

}  // namespace quorate::tls
