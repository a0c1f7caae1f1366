#include "settings.h"

#include <sys/un.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cstring>

namespace quorate::client {
namespace {

Status invalid(std::string message) { return {Code::kInvalidArgument, std::move(message)}; }

Status invalid_endpoint(const std::string& endpoint, const std::string& why) {
  return invalid("invalid endpoint \"" + endpoint + "\": " + why);
}

bool consume(std::string_view& text, std::string_view prefix) {
  if (text.size() < prefix.size() || strncasecmp(text.data(), prefix.data(), prefix.size()) != 0)
    return false;
  text.remove_prefix(prefix.size());
  return true;
}

// gRPC parses its target as a URI.
std::string percent_encoded(std::string_view text) {
  constexpr std::string_view kHex = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 || std::string_view("/.-_:").find(c) != std::string_view::npos) {
      out += c;
    } else {
      out += {'%', kHex[byte >> 4], kHex[byte & 15]};
    }
  }
  return out;
}

Result<Address> parse_socket(const std::string& endpoint, std::string_view path, Address address) {
  consume(path, "//");
  if (path.empty()) return invalid_endpoint(endpoint, "it has no socket path");
  if (path.size() >= sizeof(sockaddr_un::sun_path)) return invalid_endpoint(endpoint, "the path is too long");
  address.target = (path.starts_with('/') ? "unix://" : "unix:") + percent_encoded(path);
  // As in etcd's client, the certificate names the socket's file.
  if (address.server_name.empty()) address.server_name = path.substr(path.rfind('/') + 1);
  return address;
}

}  // namespace

bool is_printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

Status check_options(const Options& options) {
  if (options.endpoints.empty()) return invalid("no endpoint was given");
  if (!options.token.empty() && !options.user.empty()) return invalid("give a user or a token, not both");
  if (!options.password.empty() && !options.password_file.empty())
    return invalid("give a password or a password file, not both");
  if (options.user.empty() && !(options.password + options.password_file).empty())
    return invalid("a password needs a user");
  if (!is_printable(options.token)) return invalid("the token has a line break or is not printable ASCII");
  if (!is_printable(options.tls.server_name)) return invalid("the TLS server name is not printable ASCII");
  if (options.tls.cert_file.empty() != options.tls.key_file.empty())
    return invalid("a client certificate and its key must be given together");
  return {};
}

Result<Address> parse_endpoint(const std::string& endpoint, const TlsOptions& tls) {
  Address address{.server_name = tls.server_name,
                  .tls = tls.enabled || tls.insecure_skip_verify || !tls.ca_file.empty() ||
                         !tls.cert_file.empty() || !tls.server_name.empty()};
  std::string_view rest = endpoint;
  if (consume(rest, "unix:")) return parse_socket(endpoint, rest, address);
  if (consume(rest, "unixs:")) {
    address.tls = true;
    return parse_socket(endpoint, rest, address);
  }
  if (consume(rest, "http://") || consume(rest, "https://")) {
    address.tls = endpoint[4] != ':';
    rest = rest.substr(0, rest.find_first_of("/?#"));
    rest.remove_prefix(rest.rfind('@') + 1);
  } else if (rest.find("://") != std::string_view::npos) {
    return invalid_endpoint(endpoint, "the scheme must be http, https, unix or unixs");
  }

  const size_t colon = rest.rfind(':');
  if (colon == std::string_view::npos || rest.ends_with(']'))
    return invalid_endpoint(endpoint, "it has no port; expected HOST:PORT, such as 127.0.0.1:2379");
  const std::string_view host = rest.substr(0, colon), digits = rest.substr(colon + 1);
  uint16_t port = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (error != std::errc() || end != digits.data() + digits.size() || port == 0)
    return invalid_endpoint(endpoint, "the port must be a number from 1 to 65535");
  const bool bracketed = host.starts_with('[') && host.ends_with(']');
  if (!is_printable(host) || host.find_first_of(bracketed ? " /@,?#" : " /@,?#:[]") != std::string_view::npos)
    return invalid_endpoint(endpoint, "the host must be a name, an IPv4 address or a bracketed IPv6 address");
  address.host = bracketed ? host.substr(1, host.size() - 2) : host.empty() ? "localhost" : host;
  if (const size_t zone = address.host.find("%25"); zone != std::string::npos)
    address.host.erase(zone + 1, 2);
  // Go takes any host in brackets, and gRPC only an IPv6 address.
  const bool is_ipv6 = address.host.find(':') != std::string::npos;
  address.target = "dns:///" + percent_encoded(is_ipv6 ? "[" + address.host + "]" : address.host) + ":" +
                   std::to_string(port);
  address.port = port;
  return address;
}

}  // namespace quorate::client
