#include "libs/io/address/address.h"

#include <netdb.h>
#include <sys/un.h>

#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <cstddef>
#include <cstring>

#include "base/numbers.h"

namespace quorate::host {
namespace {

namespace ip = boost::asio::ip;
using plugin::Code;
using plugin::Status;

Status resolve_unix(const std::string& path, SocketAddress* out) {
  auto* un = reinterpret_cast<sockaddr_un*>(&out->storage);
  if (path.empty()) return Status(Code::kInvalid, "unix: the path is empty");
  if (path.size() >= sizeof un->sun_path)
    return Status(Code::kInvalid, "unix:" + path + ": the path is longer than " +
                                      std::to_string(sizeof un->sun_path - 1) + " bytes");
  un->sun_family = AF_UNIX;
  std::memcpy(un->sun_path, path.data(), path.size());
  out->size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size() + 1);
  return {};
}

}  // namespace

std::string SocketAddress::path() const {
  auto* un = reinterpret_cast<const sockaddr_un*>(&storage);
  if (!is_unix() || size <= offsetof(sockaddr_un, sun_path)) return {};
  return std::string(un->sun_path, strnlen(un->sun_path, size - offsetof(sockaddr_un, sun_path)));
}

bool SocketAddress::is_loopback() const {
  const std::string numeric = text();
  return numeric.starts_with("127.") || numeric.starts_with("[::1]:");
}

std::string SocketAddress::text() const {
  if (is_unix()) return "unix:" + path();
  if (family() != AF_INET && family() != AF_INET6) return {};
  ip::tcp::endpoint endpoint;
  std::memcpy(endpoint.data(), &storage, endpoint.capacity());
  ip::address host = endpoint.address();
  if (host.is_v6() && host.to_v6().is_v4_mapped()) host = ip::make_address_v4(ip::v4_mapped, host.to_v6());
  const std::string port = ":" + std::to_string(endpoint.port());
  return host.is_v4() ? host.to_string() + port : "[" + canonical_ip(host.to_string()) + "]" + port;
}

Status resolve(const std::string& address, bool to_listen, std::vector<SocketAddress>* out) {
  if (address.rfind("unix:", 0) == 0) {
    SocketAddress a;
    Status s = resolve_unix(address.substr(5), &a);
    if (s.ok()) out->push_back(a);
    return s;
  }
  size_t colon = address.rfind(':');
  if (colon == std::string::npos) return Status(Code::kInvalid, address + ": has no port");
  std::string host = address.substr(0, colon);
  std::string port = address.substr(colon + 1);
  if (uint16_t number = 0; port.size() > 5 || !parse_number(port, &number))
    return Status(Code::kInvalid, address + ": the port is not a number from 0 to 65535");
  if (host.size() >= 2 && host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string::npos) {
    return Status(Code::kInvalid, address + ": an IPv6 address belongs in brackets");
  }
  // Go listens to both at either wildcard, and so etcd does: whoever says 0.0.0.0 has clients over IPv6, too.
  if (to_listen && host == "0.0.0.0") host.clear();
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV | (to_listen ? AI_PASSIVE : 0);
  addrinfo* list = nullptr;
  int error = getaddrinfo(host.empty() ? nullptr : host.c_str(), port.c_str(), &hints, &list);
  // A small container or chroot may have no /etc/hosts; the name means the same everywhere (RFC 6761, 6.3).
  if (error != 0 && host == "localhost") error = getaddrinfo("127.0.0.1", port.c_str(), &hints, &list);
  if (error != 0)
    return Status(error == EAI_AGAIN ? Code::kRetryable : Code::kNotFound,
                  address + ": " + gai_strerror(error));
  for (addrinfo* i = list; i != nullptr; i = i->ai_next) {
    if (i->ai_addrlen > sizeof(sockaddr_storage)) continue;
    SocketAddress a;
    std::memcpy(&a.storage, i->ai_addr, i->ai_addrlen);
    a.size = i->ai_addrlen;
    out->push_back(a);
  }
  freeaddrinfo(list);
  if (to_listen) order_to_listen(host.empty(), out);
  return out->empty() ? Status(Code::kNotFound, address + ": has no address") : Status();
}

bool needs_lookup(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (address.starts_with("unix:") || colon == std::string::npos || colon == 0) return false;
  const size_t brackets = address.front() == '[' && address[colon - 1] == ']' ? 1 : 0;
  return address.find('%') != address.npos ||
         canonical_ip(address.substr(brackets, colon - 2 * brackets)).empty();
}

std::string canonical_ip(const std::string& text) {
  boost::system::error_code error;
  const ip::address address = ip::make_address(text.substr(0, text.find('%', text.find(':'))), error);
  return error ? "" : address.to_string();
}

void order_to_listen(bool is_wildcard, std::vector<SocketAddress>* addresses) {
  const int first = is_wildcard ? AF_INET6 : AF_INET;
  std::stable_partition(addresses->begin(), addresses->end(),
                        [first](const SocketAddress& a) { return a.family() == first; });
}

}  // namespace quorate::host
