#include "tools/ctl/endpoints.h"

#include <algorithm>

#include "libs/settings/srv.h"
#include "tools/ctl/command.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

constexpr char kDefaultPort[] = ":2379";

bool is_port(std::string_view text) {
  const uint64_t port = to_uint(text).value_or(0);
  return port > 0 && port <= 65535;
}

bool is_host(std::string_view text) {
  const bool is_ipv6 = text.starts_with('[') && text.ends_with(']');
  return std::all_of(text.begin(), text.end(), [&](unsigned char c) {
    return isalnum(c) != 0 ||
           std::string_view(is_ipv6 ? "[]:.%-_" : ".-_").find(static_cast<char>(c)) != text.npos;
  });
}

}  // namespace

std::string check_endpoint(const std::string& endpoint, int exit_code) {
  const auto invalid = [&](const std::string& problem, const std::string& meant) {
    return Failure(exit_code, "invalid endpoint " + go_quote(endpoint) + ": " + problem +
                                  (meant.empty() ? "; write HOST:PORT or a URL"
                                                 : "; did you mean " + go_quote(meant) + "?"));
  };
  if (endpoint.starts_with("unix:") || endpoint.starts_with("unixs:")) return endpoint;
  if (const size_t start = endpoint.find("://") + 3, at = endpoint.rfind('@');
      endpoint.starts_with("http") && start > 3 && start <= 8 && at > start &&
      at < endpoint.find('/', start)) {
    print_error(
        "Warning: ignoring the user in a URL, as etcdctl does; give it with --user (v2: --username)\n");
    return check_endpoint(endpoint.substr(0, start) + endpoint.substr(at + 1), exit_code);
  }
  // First, because the other errors quote the endpoint. A password may contain slashes and at signs.
  if (const size_t at = endpoint.rfind('@'); at != endpoint.npos)
    throw Failure(exit_code, "invalid endpoint " + go_quote("***" + endpoint.substr(at)) +
                                 ": give the user and password with --user (v2: --username)");

  std::string scheme, address = endpoint;
  if (const size_t slash = endpoint.find('/'); slash != endpoint.npos) {
    const std::string word = endpoint.substr(0, std::min(endpoint.find(':'), slash));
    const size_t after = std::min(endpoint.find_first_not_of('/', slash), endpoint.size());
    if (slash == 0) throw invalid("a path needs a scheme", "unix://" + endpoint);
    if (endpoint[slash - 1] == ':' || after > slash + 1) {
      scheme = endpoint.substr(0, after);
      address = endpoint.substr(after);
      const char* meant = upper_case(word).find('S') != word.npos ? "https://" : "http://";
      if (upper_case(word).starts_with('U')) meant = "unix://";
      if (upper_case(scheme) != upper_case(meant)) throw invalid("unknown scheme", meant + address);
      scheme = meant;
    }
  }
  address.resize(std::min(address.find_first_of("/?#"), address.size()));  // etcd's clients ignore a path
  // Scripts put brackets around any address, in case it is IPv6.
  if (const size_t end = address.find(']'); address.starts_with('[') && end < address.find(':'))
    address.erase(end, 1).erase(0, 1);

  const size_t colon = address.ends_with(']') ? address.npos : address.rfind(':');
  const std::string host = address.substr(0, colon);
  if (colon == address.npos) {
    const size_t mark = address.find_last_not_of("0123456789");
    if (is_port(address)) throw invalid("no host", scheme + "127.0.0.1:" + address);
    if (mark != address.npos && !is_host(address.substr(mark, 1)) && is_port(address.substr(mark + 1)))
      throw invalid("no port", scheme + address.replace(mark, 1, ":"));
    if (address.empty() || !is_host(address)) throw invalid("bad host name", "");
    if (scheme == "https://") return scheme + address + ":443";
    throw invalid("no port", scheme + address + kDefaultPort);
  }
  if (!is_host(host)) {
    const bool is_bare_ipv6 = host.find_first_not_of("0123456789abcdefABCDEF:") == host.npos;
    throw invalid("bad host name", is_bare_ipv6 ? scheme + "[" + host + "]" + address.substr(colon) : "");
  }
  if (!is_port(address.substr(colon + 1))) throw invalid("bad port", scheme + host + kDefaultPort);
  return scheme + (host.empty() ? "localhost" : "") + address;
}

std::vector<std::string> discover_endpoints(const std::string& domain, const std::string& name,
                                            bool insecure) {
  std::vector<std::string> urls;
  const plugin::Status status = host::discover_urls(
      {.service = "etcd-client", .domain = domain, .suffix = name, .also_plaintext = insecure}, &urls);
  if (!status.ok()) throw Failure(1, std::string("--discovery-srv: ") + status.text());
  return urls;
}

}  // namespace quorate::ctl
