// Where this system keeps the CAs that it trusts. A library's own default is that of the distribution on
// which it was built. [thread-safe, may block]
#pragma once

#include <cstdlib>
#include <fstream>
#include <string>

namespace quorate::plugin {

// $SSL_CERT_FILE, or the first readable bundle of the common distributions below `root`. Empty: there is
// none.
inline std::string system_ca_file(const std::string& root = {}) {
  if (const char* set = std::getenv("SSL_CERT_FILE"); set != nullptr && *set != '\0') return set;
  for (const char* usual : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                            "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (std::ifstream(root + usual)) return root + usual;
  }
  return {};
}

inline std::string system_ca_directory() {
  const char* set = std::getenv("SSL_CERT_DIR");
  return set != nullptr && *set != '\0' ? set : "/etc/ssl/certs";
}

}  // namespace quorate::plugin
