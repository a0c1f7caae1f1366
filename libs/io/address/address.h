// Where to listen and where to connect: numeric IPs, names, and unix sockets.
#pragma once

#include <sys/socket.h>

#include <string>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {

// "127.0.0.1:2379", "[::1]:2379", "localhost:2379", "unix:/path"; ":2379", and to listen "0.0.0.0:2379" and
// "[::]:2379", are every address, IPv6 and IPv4.
struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = 0;

  int family() const { return storage.ss_family; }
  const sockaddr* raw() const { return reinterpret_cast<const sockaddr*>(&storage); }
  sockaddr* raw() { return reinterpret_cast<sockaddr*>(&storage); }
  bool is_unix() const { return family() == AF_UNIX; }
  bool is_loopback() const;
  std::string path() const;  // of a unix socket; empty for one without a name
  std::string text() const;  // as above; numeric
};

// May ask the resolver for names, and so may block; numeric ones and unix paths do not.
// Errors: invalid, with a text that names what is wrong; not_found for a name that does not resolve;
// retryable if the name servers did not respond, or failed.
plugin::Status resolve(const std::string& address, bool to_listen, std::vector<SocketAddress>* out);

// Whether resolve() has to ask the system's resolver: the host is neither empty nor an IP address.
bool needs_lookup(const std::string& address);

// The usual form of an IP address, without its zone. Empty if `text` is no IP address.
std::string canonical_ip(const std::string& text);

// The order in which a listener tries the addresses of one name, of which it takes the first that works. Of
// the wildcard IPv6, which serves both; of a name IPv4, as Go and so etcd do: `localhost` is ::1 first in
// many an /etc/hosts, and clients look for it at 127.0.0.1.
void order_to_listen(bool is_wildcard, std::vector<SocketAddress>* addresses);

}  // namespace quorate::host
