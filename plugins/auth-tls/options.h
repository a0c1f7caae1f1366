// The options of auth-tls. They have the names of etcd's flags, so that an error names the flag.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "quorate/plugin/abi.h"

namespace quorate::tls {

// A file, and the option that names it.
struct NamedFile {
  std::string option;
  std::string path;  // absolute; empty: not given
};

// Of the client ports, or of the peer ports and dialled connections.
struct EndpointOptions {
  bool is_peer = false;
  NamedFile cert, key;
  NamedFile dial_cert, dial_key;  // presented to other members instead of `cert`
  NamedFile ca, crl;
  bool client_cert_auth = false;
  bool skip_address_check = false;
  std::vector<std::string> allowed_cns, allowed_hostnames;
  std::vector<std::string> user_from = {"cn"};  // of "cn", "uri" and "dns"
  bool auto_tls = false;
  std::vector<std::string> auto_tls_hosts;

  // As in etcd, a CA file alone requires client certificates, too.
  bool requires_client_cert() const { return client_cert_auth || !ca.path.empty(); }
  bool has_uri_users() const { return std::ranges::count(user_from, "uri") != 0; }
  bool is_self_signed() const { return auto_tls && cert.path.empty(); }
  const char* prefix() const { return is_peer ? "peer-" : ""; }
};

// What both endpoints share.
struct ProtocolOptions {
  int min_version = 0, max_version = 0;      // OpenSSL's numbers
  std::string ciphers;                       // of TLS 1.2, in OpenSSL's notation
  std::vector<std::string> dropped_ciphers;  // given, but insecure
};

struct RoleRule {
  std::string field, value;
  bool is_prefix = false;  // `value` was followed by "*"
};
using RoleRules = std::map<std::string, std::vector<RoleRule>>;  // by role

struct Options {
  RoleRules roles;
  EndpointOptions client, peer;
  ProtocolOptions protocol;
  std::string auto_tls_dir;
  uint64_t auto_tls_years = 1;
};

// Errors: invalid, with a text that names the option.
plugin::Status parse_options(plugin::View<plugin::Option> given, Options* out);

}  // namespace quorate::tls
