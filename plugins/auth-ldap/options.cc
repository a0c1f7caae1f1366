#include "options.h"

#include <ldap.h>

#include <algorithm>
#include <filesystem>
#include <memory>

#include "quorate/plugin/auth.h"
#include "quorate/plugin/options.h"

namespace quorate::ldap {
namespace {

using plugin::Code;
using plugin::Status;

constexpr std::string_view kUser = "{user}", kDn = "{dn}", kRolePrefix = "roles.";
constexpr uint64_t kMaxTimeoutMs = 4500;  // the host gives up after 5 s

enum class Type { kPath, kName, kFilter };
struct TextOption {
  std::string_view name;
  std::string Options::*field;
  Type type;
};
constexpr TextOption kTextOptions[] = {{"ca-file", &Options::ca_file, Type::kPath},
                                       {"cert-file", &Options::cert_file, Type::kPath},
                                       {"key-file", &Options::key_file, Type::kPath},
                                       {"user-dn", &Options::user_dn, Type::kName},
                                       {"user-base", &Options::user_base, Type::kName},
                                       {"user-filter", &Options::user_filter, Type::kFilter},
                                       {"bind-dn", &Options::bind_dn, Type::kName},
                                       {"bind-password-file", &Options::bind_password_file, Type::kPath},
                                       {"group-filter", &Options::group_filter, Type::kFilter}};

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }
Status wrong(std::string_view name, const std::string& value, const char* problem) {
  return invalid("option " + std::string(name) + ": '" + value + "' " + problem);
}
bool has(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

// The parts between unescaped separators, without surrounding white space. Empty parts are dropped.
std::vector<std::string> split(std::string_view text, std::string_view separators) {
  constexpr std::string_view kSpace = " \t\r\n";
  std::vector<std::string> parts;
  std::string part;
  size_t kept = 0;  // the size of `part` without trailing white space
  for (size_t i = 0; i <= text.size(); ++i) {
    if (i == text.size() || separators.find(text[i]) != std::string_view::npos) {
      if (kept != 0) parts.push_back(part.substr(0, kept));
      part.clear();
      kept = 0;
    } else if (kSpace.find(text[i]) == std::string_view::npos) {
      if (text[i] == '\\' && i + 1 < text.size()) part += text[i++];
      part += text[i];
      kept = part.size();
    } else if (!part.empty()) {
      part += text[i];
    }
  }
  return parts;
}

bool is_dn(const std::string& text) {
  LDAPDN parsed = nullptr;
  const bool ok =
      ldap_str2dn(text.c_str(), &parsed, LDAP_DN_FORMAT_LDAP) == LDAP_SUCCESS && parsed != nullptr;
  ldap_dnfree(parsed);
  return ok;
}

Status set_servers(const std::string& value, Options* out) {
  out->servers.clear();
  for (const std::string& url : split(value, ", \t\r\n")) {
    LDAPURLDesc* parsed = nullptr;
    const int result = ldap_url_parse(url.c_str(), &parsed);
    const std::unique_ptr<LDAPURLDesc, decltype(&ldap_free_urldesc)> owner(parsed, ldap_free_urldesc);
    const std::string_view scheme = result == LDAP_URL_SUCCESS ? parsed->lud_scheme : "";
    if ((scheme != "ldap" && scheme != "ldaps") || parsed->lud_host == nullptr || *parsed->lud_host == 0 ||
        parsed->lud_port < 1 || parsed->lud_port > 65535 ||
        (parsed->lud_dn != nullptr && *parsed->lud_dn != 0))
      return wrong("url", url.find('@') == std::string::npos ? url : "...@" + url.substr(url.rfind('@') + 1),
                   "is not ldaps://HOST[:PORT] or ldap://HOST[:PORT]");
    out->servers.push_back({url, parsed->lud_host, std::to_string(parsed->lud_port), scheme == "ldap"});
  }
  return {};
}

Status add_role(std::string_view name, const std::string& value, Options* out) {
  const std::string_view role = name.substr(kRolePrefix.size());
  if (role.empty() || role.size() > plugin::kMaxNameBytes)
    return invalid("option " + std::string(name) + ": a role's name has 1 to 1024 bytes");
  const std::vector<std::string> groups = split(value, ";");
  if (groups.empty()) return wrong(name, value, "names no group");
  for (const std::string& group : groups) {
    if (!is_dn(group)) return wrong(name, group, "is not a group's DN, such as cn=ops,dc=example,dc=com");
    out->roles_by_group[group].emplace(role);
  }
  return {};
}

Status set_text(const TextOption& option, const std::string& value, Options* out) {
  if (option.type == Type::kPath && value.empty()) return wrong(option.name, value, "is not a path");
  // Active Directory also takes user@domain for a bind DN.
  if (option.type == Type::kName && (option.name == "bind-dn" ? value.empty() : !is_dn(expand(value, "x"))))
    return wrong(option.name, value, "is not a DN");
  if (option.type == Type::kFilter && !(value.starts_with('(') && value.ends_with(')')))
    return wrong(option.name, value, "is not a filter in parentheses");
  if (option.name == "user-dn" && !has(value, kUser)) return wrong(option.name, value, "lacks {user}");
  if (option.name == "group-filter" && !has(value, kUser) && !has(value, kDn))
    return wrong(option.name, value, "lacks {dn} or {user}, so every user would be in the group");
  out->*option.field = value;
  return {};
}

Status set_option(const plugin::Option& option, plugin::HostServices* host, Options* out) {
  const std::string_view name = plugin::name_of(option);
  std::string value(option.value.chars(), option.value.size);
  if (plugin::is_list(option)) {
    if (name != "url" && !name.starts_with(kRolePrefix))
      return invalid("option " + std::string(name) + ": is a list; give a single value");
    std::replace(value.begin(), value.end(), '\0', name == "url" ? ',' : ';');
  }
  if (value.find('\0') != std::string::npos)
    return invalid("option " + std::string(name) + " has a NUL byte");
  if (name == "url") return set_servers(value, out);
  if (name.starts_with(kRolePrefix)) return add_role(name, value, out);
  if (name == "recheck-streams")
    return plugin::OptionTable()
        .boolean("recheck-streams", &out->rechecks_streams.emplace())
        .apply({&option, 1});
  if (name == "timeout-ms" || name == "cache-seconds") {
    return plugin::OptionTable()
        .integer("timeout-ms", &out->timeout_ms, 10, kMaxTimeoutMs)
        .integer("cache-seconds", &out->cache_seconds, 0, 3600)
        .apply({&option, 1});
  }
  std::string known = "url";
  for (const TextOption& text : kTextOptions) {
    if (name == text.name && text.type == Type::kPath && !value.empty())
      value = std::filesystem::absolute(plugin::resolve_path(host, value));
    if (name == text.name) return set_text(text, value, out);
    known.append(", ").append(text.name);
  }
  return invalid("unknown option '" + std::string(name) + "'; known: " + known +
                 ", roles.ROLE, timeout-ms, cache-seconds, recheck-streams");
}

void append_escaped(std::string_view value, std::string* out) {
  for (const char c : value) {
    if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'))
      out->push_back(c);
    else
      append_hex_escape(c, out);
  }
}

}  // namespace

Status parse_options(plugin::View<plugin::Option> given, plugin::HostServices* host, Options* out) {
  for (const plugin::Option& option : given)
    if (Status s = set_option(option, host, out); !s.ok()) return s;
  return {};
}

Status check_complete(const Options& options) {
  if (options.servers.empty()) return invalid("the option url is missing, such as ldaps://ldap.example.com");
  if (options.user_dn.empty() == options.user_base.empty())
    return invalid("set either the option user-dn, or user-base and user-filter");
  if (!options.user_base.empty() && !has(options.user_filter, kUser))
    return invalid("the option user-base needs a user-filter with {user}, such as (uid={user})");
  if (options.bind_dn.empty() != options.bind_password_file.empty())
    return invalid("the options bind-dn and bind-password-file need each other");
  if (options.cert_file.empty() != options.key_file.empty())
    return invalid("the options cert-file and key-file need each other");
  if (options.roles_by_group.empty())
    return invalid("no group is mapped to a role, so nobody could log in; set roles.ROLE to a group's DN");
  return {};
}

void append_hex_escape(char c, std::string* out) {
  constexpr char kHex[] = "0123456789abcdef";
  const auto byte = static_cast<uint8_t>(c);
  out->append({'\\', kHex[byte >> 4], kHex[byte & 15]});
}

std::string expand(std::string_view pattern, std::string_view user, std::string_view dn) {
  std::string out;
  while (!pattern.empty()) {
    if (pattern.starts_with(kUser)) {
      append_escaped(user, &out);
      pattern.remove_prefix(kUser.size());
    } else if (pattern.starts_with(kDn)) {
      append_escaped(dn, &out);
      pattern.remove_prefix(kDn.size());
    } else {
      out += pattern.front();
      pattern.remove_prefix(1);
    }
  }
  return out;
}

}  // namespace quorate::ldap
