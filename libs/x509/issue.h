// Makes keys, certificates and revocation lists. After a failure, see openssl_error(). [thread-safe]
#pragma once

#include <map>

#include "libs/x509/certificate.h"

namespace quorate::x509 {

struct Authority {
  Certificate certificate;
  Key key;
};

struct Subject {
  std::string common_name;  // UTF-8, at most 64 characters; may be empty
  std::vector<std::string> hosts;
  std::string usages;  // "serverAuth", "clientAuth", both with a comma, or none
  int days = 0;
};

Key new_key();  // P-256. Null: it has failed
// Without an issuer, the result is a self-signed authority. Null: it has failed.
Certificate issue(const Subject& subject, const Key& key, const Authority* issuer, int64_t now_s);
// `revoked`: the time of each revocation, by serial_of(). The list is valid as long as its issuer. Returns
// PEM, or nothing after a failure.
std::string make_revocation_list(const Authority& issuer, const std::map<std::string, int64_t>& revoked,
                                 int64_t now_s);

// A new key and a self-signed certificate for servers and clients, both as PEM. False: see openssl_error().
bool make_self_signed(const std::vector<std::string>& hosts, int64_t now_s, uint64_t years,
                      std::string* cert_pem, std::string* key_pem);

}  // namespace quorate::x509
