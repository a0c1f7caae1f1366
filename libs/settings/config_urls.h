// URLs as etcd's flags have them: http://host:port, unix:///path, and the same with TLS.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {

struct Url {
  std::string scheme;  // http, https, unix, unixs
  std::string host;    // without brackets; unix: empty
  std::string port;
  std::string path;             // unix only: the socket; relative when the URL had it after "//"
  std::string text;             // as given, without blanks around
  bool also_plaintext = false;  // set by one_per_socket() on a secure URL

  bool is_unix() const { return scheme == "unix" || scheme == "unixs"; }
  bool is_secure() const { return scheme == "https" || scheme == "unixs"; }
  // What a certificate must be valid for: the host, "name" of unixs://name:port, "localhost" for a path.
  std::string server_name() const;
  // As resolve() of address.h takes it.
  std::string address() const;
};

// `is_only_published`: the node never connects to it, so any port passes, as in etcd.
plugin::Status parse_url(std::string_view text, Url* out, bool is_only_published = false);
// Comma-separated; sorted, without repetitions. Empty text: none.
plugin::Status parse_urls(std::string_view text, std::vector<Url>* out, bool is_only_published = false);
std::vector<std::string> texts_of(const std::vector<Url>& urls);

// Listening needs an IP, localhost or a socket, no other name.
plugin::Status check_bind_url(const Url& url);

// Joins the client URLs that name the same socket in the same words, as etcd does. Of http and https, or unix
// and unixs, the secure URL stays, with `also_plaintext`. Each URL with port 0 gets a socket of its own.
std::vector<Url> one_per_socket(const std::vector<Url>& urls);

// Whether all of them can be listened to at the same time. A wildcard takes its port at every address.
plugin::Status check_apart(const std::vector<Url>& urls);

// "a=http://1.1.1.1:2380,b=..."; a name may come again with another URL. In the order of the names' first
// coming.
using Members = std::vector<std::pair<std::string, std::vector<Url>>>;
plugin::Status parse_members(std::string_view text, Members* out);

// The numeric addresses ("10.0.0.1:2380") of "host:port"; none if the name does not resolve.
using Lookup = std::function<std::vector<std::string>(const std::string& address)>;
std::vector<std::string> system_lookup(const std::string& address);  // blocks

// Whether two lists of URLs mean the same places. localhost is 127.0.0.1; URLs that are written differently
// are compared by their addresses. If a name that matters does not resolve, *unresolved is set to it.
bool same_places(const std::vector<Url>& a, const std::vector<Url>& b, const Lookup& lookup,
                 std::string* unresolved);

}  // namespace quorate::host
