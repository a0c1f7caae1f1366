#include "libs/settings/config_urls.h"

#include <algorithm>

#include "base/strings.h"
#include "libs/io/address/address.h"
#include "libs/settings/flags_values.h"
#include "wire/primitive.h"

namespace quorate::host {

using plugin::Status;

namespace {

bool is_port(std::string_view text) {
  std::optional<uint64_t> port = parse_unsigned(text);
  return port && *port <= 65535 && text.find_first_not_of("0123456789") == std::string_view::npos;
}

// "host:port" or "[v6]:port".
Status split_authority(std::string_view authority, Url* out, bool any_port) {
  Status malformed = invalid("URL address does not have the form \"host:port\": " + out->text);
  size_t colon = authority.rfind(':');
  if (colon == std::string_view::npos) return malformed;
  std::string_view host = authority.substr(0, colon);
  if (!host.empty() && host.front() == '[') {
    if (host.back() != ']') return malformed;
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string_view::npos) {
    return malformed;
  }
  out->host = host;
  if (const size_t zone = host.find("%25"); zone != host.npos) out->host.erase(zone + 1, 2);
  out->port = authority.substr(colon + 1);
  const bool is_digits = out->port.find_first_not_of("0123456789") == std::string::npos;
  if (any_port ? !is_digits : !is_port(out->port))
    return invalid("the port is not a number from 0 to 65535: " + out->text);
  return {};
}

}  // namespace

std::string Url::address() const {
  if (is_unix()) return "unix:" + path;
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" + port;
}

std::string Url::server_name() const {
  if (!is_unix()) return host;
  const bool is_authority = path.find('/') == std::string::npos && path.find(':') != std::string::npos;
  return is_authority ? path.substr(0, path.rfind(':')) : "localhost";
}

Status parse_url(std::string_view given, Url* out, bool is_only_published) {
  std::string_view text = trimmed(given);
  *out = {};
  out->text = text;
  for (char c : text)
    if (static_cast<unsigned char>(c) <= 0x20 || c == 0x7f)
      return invalid("a URL must not contain blanks: " + in_quotes(text));
  if (!wire::valid_utf8(text)) return invalid("a URL must be UTF-8: " + in_quotes(text));
  size_t colon = text.find(':');
  if (colon != std::string_view::npos) out->scheme = text.substr(0, colon);
  out->scheme = lower_case(out->scheme);
  bool is_known = out->scheme == "http" || out->scheme == "https" || out->is_unix();
  if (!is_known) return invalid("URL scheme must be http, https, unix, or unixs: " + out->text);
  std::string_view rest = text.substr(colon + 1);
  bool has_authority = rest.substr(0, 2) == "//";
  if (out->is_unix()) {
    if (has_authority) rest.remove_prefix(2);
    if (rest.empty() || (!has_authority && rest[0] != '/'))
      return invalid("URL does not name a socket: " + out->text);
    out->path = rest;
    return {};
  }
  if (!has_authority) return invalid("URL address does not have the form \"host:port\": " + out->text);
  rest.remove_prefix(2);
  rest = rest.substr(0, rest.find_first_of("?#"));
  rest.remove_prefix(rest.rfind('@') + 1);
  if (rest.find('/') != std::string_view::npos) return invalid("URL must not contain a path: " + out->text);
  return split_authority(rest, out, is_only_published);
}

Status parse_urls(std::string_view text, std::vector<Url>* out, bool is_only_published) {
  out->clear();
  for (const std::string& part : split_list(text)) {
    Url url;
    if (Status s = parse_url(part, &url, is_only_published); !s.ok()) return s;
    out->push_back(std::move(url));
  }
  std::sort(out->begin(), out->end(), [](const Url& a, const Url& b) { return a.text < b.text; });
  auto same = [](const Url& a, const Url& b) { return a.text == b.text; };
  out->erase(std::unique(out->begin(), out->end(), same), out->end());
  return {};
}

std::vector<std::string> texts_of(const std::vector<Url>& urls) {
  std::vector<std::string> texts;
  texts.reserve(urls.size());
  for (const Url& url : urls) texts.push_back(url.text);
  return texts;
}

Status check_bind_url(const Url& url) {
  std::vector<SocketAddress> socket;
  if (url.is_unix()) return resolve(url.address(), true, &socket);  // whose path may be too long
  if (url.host == "localhost" || !canonical_ip(url.host).empty()) return {};
  return invalid("expected IP in URL for binding (" + url.text +
                 "); use an IP address of this machine, or 0.0.0.0 for all");
}

std::vector<Url> one_per_socket(const std::vector<Url>& urls) {
  std::vector<Url> sockets;
  for (const Url& url : urls) {
    const auto same = std::find_if(sockets.begin(), sockets.end(),
                                   [&](const Url& other) { return other.address() == url.address(); });
    if (same == sockets.end() || url.port == "0") {
      sockets.push_back(url);
    } else if (same->is_secure() != url.is_secure()) {
      if (url.is_secure()) *same = url;
      same->also_plaintext = true;
    }
  }
  return sockets;
}

Status check_apart(const std::vector<Url>& urls) {
  const auto host = [](const Url& url) { return url.host == "localhost" ? "127.0.0.1" : url.host; };
  const auto is_everywhere = [](const Url& url) { return url.host == "0.0.0.0" || url.host == "::"; };
  const auto clash = [&](const Url& a, const Url& b) {
    if (a.is_unix() || b.is_unix()) return a.is_unix() && b.is_unix() && a.path == b.path;
    if (a.port != b.port || a.port == "0") return false;  // 0: one that is free
    return is_everywhere(a) || is_everywhere(b) || host(a) == host(b);
  };
  for (size_t i = 0; i < urls.size(); ++i)
    for (size_t j = 0; j < i; ++j)
      if (clash(urls[i], urls[j]))
        return invalid(urls[i].text + " overlaps with " + urls[j].text + "; remove one, or use another port");
  return {};
}

Status parse_members(std::string_view text, Members* out) {
  out->clear();
  for (const std::string& part : split_list(text)) {
    if (trimmed(part).empty()) continue;
    size_t equals = part.find('=');
    if (equals == std::string::npos) return invalid(in_quotes(part) + " is not of the form NAME=URL");
    std::string name(trimmed(std::string_view(part).substr(0, equals)));
    if (!wire::valid_utf8(name)) return invalid(in_quotes(name) + " is not UTF-8");
    Url url;
    if (Status s = parse_url(part.substr(equals + 1), &url); !s.ok()) return s;
    auto named = [&](const auto& member) { return member.first == name; };
    auto member = std::find_if(out->begin(), out->end(), named);
    if (member == out->end()) member = out->insert(out->end(), {name, {}});
    member->second.push_back(std::move(url));
  }
  return {};
}

std::vector<std::string> system_lookup(const std::string& address) {
  std::vector<SocketAddress> found;
  std::vector<std::string> texts;
  if (!resolve(address, false, &found).ok()) return texts;
  for (const SocketAddress& one : found) texts.push_back(one.text());
  return texts;
}

bool same_places(const std::vector<Url>& a, const std::vector<Url>& b, const Lookup& lookup,
                 std::string* unresolved) {
  const auto written = [](Url url) {
    if (url.host == "localhost") url.host = "127.0.0.1";
    return url.address();
  };
  const auto addresses = [&](const Url& url) {
    std::vector<std::string> found = lookup(written(url));
    if (found.empty()) *unresolved = url.host;
    return found;
  };
  const auto is_among = [&](const Url& url, const std::vector<Url>& others) {
    for (const Url& other : others)
      if (url.scheme == other.scheme && written(url) == written(other)) return true;
    for (const Url& other : others) {
      if (url.is_unix() || url.scheme != other.scheme || url.port != other.port) continue;
      const std::vector<std::string> x = addresses(url), y = addresses(other);
      if (std::find_first_of(x.begin(), x.end(), y.begin(), y.end()) != x.end()) return true;
    }
    return false;
  };
  return a.size() == b.size() &&
         std::all_of(a.begin(), a.end(), [&](const Url& url) { return is_among(url, b); }) &&
         std::all_of(b.begin(), b.end(), [&](const Url& url) { return is_among(url, a); });
}

}  // namespace quorate::host
