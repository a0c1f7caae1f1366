// Where this system keeps the CAs that it trusts. A library's own default is that of the distribution on
// which it was built. [thread-safe, may block]
#pragma once

#include <cstdlib>
#include <fstream>
#include <string>

namespace quorate::plugin {

// For CURLOPT_CAPATH, when only a file is trusted. In newer versions of libcurl, null restores the default.
inline constexpr const char* kNoCaDirectory = "/dev/null";

// The first readable bundle of the common distributions below `root`. Empty: there is none.
inline std::string distribution_ca_file(const std::string& root = {}) {
  for (const char* usual : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                            "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (std::ifstream(root + usual)) return root + usual;
  }
  return {};
}

// $SSL_CERT_FILE, or else the distribution's bundle.
inline std::string system_ca_file(const std::string& root = {}) {
  const char* set = std::getenv("SSL_CERT_FILE");
  return set != nullptr && *set != '\0' ? set : distribution_ca_file(root);
}

struct CaFile {
  std::string path;
  std::string warning;  // to log, unless it is empty
};

// The same for a library that fails on a missing file: it passes over an unreadable $SSL_CERT_FILE.
inline CaFile readable_system_ca_file() {
  const std::string path = system_ca_file();
  if (path.empty() || std::ifstream(path)) return {path, {}};
  return {distribution_ca_file(),
          "SSL_CERT_FILE names " + path + ", which cannot be read; using the system's CAs"};
}

inline std::string system_ca_directory() {
  const char* set = std::getenv("SSL_CERT_DIR");
  return set != nullptr && *set != '\0' ? set : "/etc/ssl/certs";
}

}  // namespace quorate::plugin
