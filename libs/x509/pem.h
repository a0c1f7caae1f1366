// Reads certificates, keys and revocation lists from the contents of a file. PEM is read as by Go's
// encoding/pem, which ignores blank lines, spaces and headers, and skips a damaged block. [thread-safe]
//
// The parse functions return an error that continues a sentence beginning with the file's name, or "".
#pragma once

#include <set>

#include "libs/x509/certificate.h"

namespace quorate::x509 {

using Serials = std::set<std::string>;  // as serial_of() gives them

enum class FileKind : uint8_t {
  kChain,   // the blocks labelled CERTIFICATE
  kBundle,  // of authorities: certificates under any label
};

// Replaces `out`. `has_damaged_block`, which may be null, tells whether a block was skipped.
std::string parse_certificates(std::string_view pem, FileKind kind, std::vector<Certificate>* out,
                               bool* has_damaged_block = nullptr);
// The first block whose label ends in PRIVATE KEY: PKCS #1, PKCS #8 or SEC 1, whatever the label says.
std::string parse_key(std::string_view pem, Key* out);
// One list in DER, or any number in PEM. A damaged block is an error. Adds to `out`.
std::string parse_revocations(std::string_view bytes, Serials* out);

bool is_key_of(const X509* certificate, const EVP_PKEY* key);

}  // namespace quorate::x509
