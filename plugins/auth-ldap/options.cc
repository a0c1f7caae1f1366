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

constexpr std::string_view kUser = "{user}", kDn = "{dn}";
constexpr uint64_t kMaxTimeoutMs = 4500;  // the host gives up after 5 s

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

Status add_servers(const std::string& value, Options* out) {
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

Status add_role(const std::string& role, const std::vector<std::string>& lists, Options* out) {
  const std::string name = "roles." + role;
  if (role.size() > plugin::kMaxNameBytes)
    return invalid("option " + name + ": a role's name has 1 to 1024 bytes");
  std::string value;
  for (const std::string& list : lists) value.append(value.empty() ? "" : ";").append(list);
  const std::vector<std::string> groups = split(value, ";");
  if (groups.empty()) return wrong(name, value, "names no group");
  for (const std::string& group : groups) {
    if (!is_dn(group)) return wrong(name, group, "is not a group's DN, such as cn=ops,dc=example,dc=com");
    out->roles_by_group[group].emplace(role);
  }
  return {};
}

// Active Directory also takes user@domain for bind-dn, so that is not checked.
Status check_names(const Options& options) {
  using Named = std::pair<const char*, std::string>;
  for (const auto& [name, dn] : {Named("user-dn", options.user_dn), Named("user-base", options.user_base)})
    if (!dn.empty() && !is_dn(expand(dn, "x"))) return wrong(name, dn, "is not a DN");
  if (!options.user_dn.empty() && !has(options.user_dn, kUser))
    return wrong("user-dn", options.user_dn, "lacks {user}");
  for (const auto& [name, filter] :
       {Named("user-filter", options.user_filter), Named("group-filter", options.group_filter)})
    if (!filter.empty() && !(filter.starts_with('(') && filter.ends_with(')')))
      return wrong(name, filter, "is not a filter in parentheses");
  if (has(options.group_filter, kUser) || has(options.group_filter, kDn)) return {};
  return wrong("group-filter", options.group_filter,
               "lacks {dn} or {user}, so every user would be in the group");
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
  std::vector<std::string> urls;
  std::map<std::string, std::vector<std::string>> roles;
  bool rechecks_streams = false;
  plugin::OptionTable table;
  table.list("url", &urls).lists("roles", &roles).boolean("recheck-streams", &rechecks_streams);
  table.path("ca-file", &out->ca_file).path("cert-file", &out->cert_file).path("key-file", &out->key_file);
  table.text("user-dn", &out->user_dn)
      .text("user-base", &out->user_base)
      .text("user-filter", &out->user_filter);
  table.text("bind-dn", &out->bind_dn).path("bind-password-file", &out->bind_password_file);
  table.text("group-filter", &out->group_filter).integer("cache-seconds", &out->cache_seconds, 0, 3600);
  if (Status s = table.integer("timeout-ms", &out->timeout_ms, 10, kMaxTimeoutMs).apply(given, host); !s.ok())
    return s;
  // An unset variable in a template must not turn a filter or a certificate check off.
  for (const plugin::Option& option : given)
    if (option.value.size == 0)
      return wrong(std::string(name_of(option)), "", "is empty; give it a value, or remove it");
  if (std::ranges::count(given, "recheck-streams", plugin::name_of) != 0)
    out->rechecks_streams = rechecks_streams;
  for (std::string* path : {&out->ca_file, &out->cert_file, &out->key_file, &out->bind_password_file})
    if (!path->empty()) *path = std::filesystem::absolute(*path);
  for (const std::string& list : urls)
    if (Status s = add_servers(list, out); !s.ok()) return s;
  for (const auto& [role, lists] : roles)
    if (Status s = add_role(role, lists, out); !s.ok()) return s;
  return check_names(*out);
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
