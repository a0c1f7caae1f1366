#include "hosts_file.h"

#include <arpa/inet.h>
#include <strings.h>

#include <fstream>
#include <sstream>

namespace quorate::client {
namespace {

std::string without_root(const std::string& name) {
  return name.substr(0, name.size() - (name.ends_with('.') ? 1 : 0));
}

bool is_address(int family, const std::string& text) {
  in6_addr bytes{};
  return inet_pton(family, text.c_str(), &bytes) == 1;
}

}  // namespace

std::string target_from_hosts_file(const std::string& host, uint16_t port, const std::string& path) {
  if (host.empty() || is_address(AF_INET, host) || is_address(AF_INET6, host)) return "";
  const std::string wanted = without_root(host);
  std::ifstream file(path);
  std::string target;
  for (std::string line; std::getline(file, line);) {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string ip, name;
    bool is_listed = false;
    for (words >> ip; !is_listed && words >> name;)
      is_listed = strcasecmp(without_root(name).c_str(), wanted.c_str()) == 0;
    if (!is_listed) continue;
    // A target has addresses of one family. gRPC dials this form over IPv4 where there is no IPv6.
    if (is_address(AF_INET, ip)) ip.insert(0, "::ffff:");
    if (is_address(AF_INET6, ip))
      target.append(target.empty() ? "ipv6:[" : ",[").append(ip).append("]:").append(std::to_string(port));
  }
  return target;
}

}  // namespace quorate::client
