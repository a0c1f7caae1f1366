// The options of auth-ldap, as README.md lists them.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/plugin/abi.h"
#include "quorate/plugin/system_cas.h"

namespace quorate::ldap {

struct Server {
  std::string url, host, port;
  bool uses_start_tls = false;  // ldap://, as opposed to ldaps://
};

struct Options {
  std::vector<Server> servers;
  std::string ca_file = plugin::readable_system_ca_file().path, cert_file, key_file;
  std::string user_dn, user_base, user_filter;
  std::string bind_dn, bind_password_file;
  std::string group_filter = "(|(member={dn})(uniqueMember={dn}))";
  std::map<std::string, std::set<std::string>> roles_by_group;  // the key is a DN
  uint64_t timeout_ms = 3000;
  uint64_t cache_seconds = 10;
  std::optional<bool> rechecks_streams;  // none: only watches end with the login's token
};

// Checks each option by itself. The error names it. `host` resolves relative paths, and may be null.
plugin::Status parse_options(plugin::View<plugin::Option> given, plugin::HostServices* host, Options* out);
// Checks that the options are complete and fit together.
plugin::Status check_complete(const Options& options);

// Appends the byte as \XX, which is valid both in a DN (RFC 4514) and in a filter (RFC 4515).
void append_hex_escape(char c, std::string* out);
// Replaces {user} and {dn} in a filter or DN. Whatever the values hold, each stays one attribute value.
std::string expand(std::string_view pattern, std::string_view user, std::string_view dn = {});

}  // namespace quorate::ldap
