#include "libs/x509/names.h"

#include <algorithm>
#include <optional>

namespace quorate::x509 {
namespace {

using Strings = std::vector<std::string>;
using View = std::string_view;

constexpr size_t kMaxComparisons = 250'000;
constexpr View kV4InV6("\0\0\0\0\0\0\0\0\0\0\xff\xff", 12);

void add_name(const GENERAL_NAME* name, Names* out) {
  if (name->type == GEN_DNS)
    out->dns.emplace_back(bytes_of(name->d.dNSName));
  else if (name->type == GEN_EMAIL)
    out->emails.emplace_back(bytes_of(name->d.rfc822Name));
  else if (name->type == GEN_URI)
    out->uris.emplace_back(bytes_of(name->d.uniformResourceIdentifier));
  else if (name->type == GEN_IPADD)
    out->ips.emplace_back(bytes_of(name->d.iPAddress));
  else
    out->has_other_kind = true;
}

std::string lower(View text) {
  std::string out(text);
  for (char& c : out)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return out;
}

bool is_visible(char c) { return c > ' ' && c <= '~'; }
bool is_ascii(View text) {
  return std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; });
}

// Empty if `text` is no IP address.
std::string parse_ip(const std::string& text) {
  const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> ip(a2i_IPADDRESS(text.c_str()));
  return std::string(bytes_of(ip.get()));
}

View unmapped(View ip) { return ip.size() == 16 && ip.starts_with(kV4InV6) ? ip.substr(kV4InV6.size()) : ip; }

// Empty, or labels of visible ASCII.
bool is_domain(View name) {
  return !name.starts_with('.') && !name.ends_with('.') && name.find("..") == View::npos &&
         std::ranges::all_of(name, is_visible);
}

bool is_domain_constraint(View name) {
  return name != "." && is_domain(name.substr(name.starts_with('.') ? 1 : 0));
}

// `name` is in lower case.
bool is_host_name(View name) {
  return !name.empty() && is_domain(name) && !name.starts_with('-') && name.find(".-") == View::npos &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == View::npos;
}

// ".b.c" of "a.b.c"; empty for a single label.
View parent_of(View name) { return name.substr(std::min(name.size(), name.find('.'))); }

// Both are in lower case.
bool matches_host(View pattern, View host) {
  const View relative = host.substr(0, host.size() - (host.ends_with('.') ? 1 : 0));
  const bool is_wildcard = pattern.starts_with("*.");
  if (!is_host_name(relative) || !is_host_name(pattern.substr(is_wildcard ? 2 : 0)))
    return !relative.empty() && pattern == host;
  return is_wildcard ? parent_of(pattern) == parent_of(relative) : pattern == relative;
}

// With its port, if any.
View authority_of(View uri) {
  uri = uri.substr(0, uri.find_first_of("?#"));
  const size_t slash = uri.find('/');
  if (slash == View::npos || (slash != 0 && uri[slash - 1] != ':') || !uri.substr(slash).starts_with("//"))
    return {};
  uri = uri.substr(slash + 2, uri.find('/', slash + 2) - slash - 2);
  return uri.substr(uri.rfind('@') + 1);
}

bool is_uri(View uri) {
  const View authority = authority_of(uri);
  return std::ranges::all_of(uri, [](char c) { return c == ' ' || is_visible(c); }) &&
         !uri.starts_with(':') && is_domain(authority);
}

// Quoted local parts are not supported.
std::optional<View> domain_of_mailbox(View mailbox) {
  const size_t at = mailbox.find('@');
  if (at == 0 || at == View::npos) return std::nullopt;
  const View local = mailbox.substr(0, at), domain = mailbox.substr(at + 1);
  if (!is_domain(local) || local.find_first_of("\"(),:;<>[\\]") != View::npos || !is_domain(domain))
    return std::nullopt;
  return domain;
}

bool is_network(View network) {
  if (network.size() != 8 && network.size() != 32) return false;
  const View mask = network.substr(network.size() / 2);
  const size_t partial = mask.find_first_not_of('\xff');
  if (partial == View::npos) return true;
  const unsigned host_bits = static_cast<unsigned char>(~mask[partial]);
  return (host_bits & (host_bits + 1)) == 0 && mask.find_first_not_of('\0', partial + 1) == View::npos;
}

bool is_in_network(View ip, View network) {
  if (network.size() != 2 * ip.size()) return false;
  // An IPv4 address in IPv6 form is in no IPv6 network but those of its own form.
  if (unmapped(ip).size() != unmapped(network.substr(0, ip.size())).size()) return false;
  for (size_t i = 0; i < ip.size(); ++i)
    if (((ip[i] ^ network[i]) & network[ip.size() + i]) != 0) return false;
  return true;
}

// A constraint covers itself and its subdomains; with a leading dot, only its subdomains.
bool is_in_domain(View name, View constraint) {
  if (constraint.empty()) return true;
  if (name.size() < constraint.size()) return false;
  const size_t rest = name.size() - constraint.size();
  return lower(name.substr(rest)) == lower(constraint) &&
         (rest == 0 || constraint[0] == '.' || name[rest - 1] == '.');
}

// A wildcard must not stand for an excluded name either.
bool may_be_in_domain(View name, View constraint) {
  return is_in_domain(name, constraint) || (name.starts_with('*') && !parent_of(name).empty() &&
                                            lower(parent_of(name)) == lower(parent_of(constraint)));
}

// `mailbox` is well-formed.
bool is_in_mail_domain(View mailbox, View constraint) {
  const size_t at = mailbox.find('@');
  if (constraint.find('@') == View::npos) return is_in_domain(mailbox.substr(at + 1), constraint);
  return constraint.starts_with(mailbox.substr(0, at + 1)) && lower(constraint) == lower(mailbox);
}

using Match = bool (*)(View name, View constraint);

bool is_allowed(View name, const Strings& permitted, Match permits, const Strings& excluded, Match excludes) {
  return (permitted.empty() || std::ranges::any_of(permitted, [&](View c) { return permits(name, c); })) &&
         std::ranges::none_of(excluded, [&](View c) { return excludes(name, c); });
}

bool is_well_formed_subtree(const Names& names) {
  const auto is_mail_constraint = [](View text) {
    return text.find('@') != View::npos ? domain_of_mailbox(text).has_value() : is_domain_constraint(text);
  };
  const auto is_uri_constraint = [](const std::string& text) {
    return is_domain_constraint(text) && parse_ip(text).empty();
  };
  return std::ranges::all_of(names.dns, is_domain_constraint) && std::ranges::all_of(names.ips, is_network) &&
         std::ranges::all_of(names.emails, is_mail_constraint) &&
         std::ranges::all_of(names.uris, is_uri_constraint);
}

std::string printable(View kind, View name) {
  constexpr size_t kMaxLength = 200;
  std::string text(name.substr(0, kMaxLength));
  std::ranges::replace_if(
      text, [](char c) { return !is_visible(c); }, '?');
  return std::string(kind) + text;
}

std::string ip_text(View ip) {
  std::string text;
  for (size_t i = 0; i < ip.size(); ++i) {
    const auto byte = static_cast<unsigned char>(ip[i]);
    if (ip.size() == 4) {
      text.append(i == 0 ? "" : ".").append(std::to_string(byte));
    } else {
      constexpr View kHex = "0123456789abcdef";
      text.append(i != 0 && i % 2 == 0 ? ":" : "").append({kHex[byte >> 4], kHex[byte & 15]});
    }
  }
  return text;
}

}  // namespace

Names alternative_names(const X509* certificate) {
  const auto all = extension<GENERAL_NAMES, GENERAL_NAMES_free>(certificate, NID_subject_alt_name);
  Names names;
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i)
    add_name(sk_GENERAL_NAME_value(all.get(), i), &names);
  return names;
}

bool covers_host(const X509* certificate, const std::string& host) {
  const Names names = alternative_names(certificate);
  const bool is_bracketed = host.starts_with('[') && host.ends_with(']');
  const std::string address = is_bracketed ? host.substr(1, host.size() - 2) : host;
  if (const std::string ip = parse_ip(address.substr(0, address.find('%'))); !ip.empty())
    return std::ranges::any_of(names.ips, [&](View listed) { return unmapped(listed) == unmapped(ip); });
  const std::string name = lower(host);
  return std::ranges::any_of(names.dns, [&](View listed) { return matches_host(lower(listed), name); });
}

NameConstraints name_constraints(const X509* certificate) {
  const auto all = extension<NAME_CONSTRAINTS, NAME_CONSTRAINTS_free>(certificate, NID_name_constraints);
  NameConstraints constraints;
  if (!all) return constraints;
  constraints.is_present = true;
  const auto add = [](const STACK_OF(GENERAL_SUBTREE) * subtrees, Names * out) {
    for (int i = 0; i < sk_GENERAL_SUBTREE_num(subtrees); ++i)
      add_name(sk_GENERAL_SUBTREE_value(subtrees, i)->base, out);
  };
  add(all->permittedSubtrees, &constraints.permitted);
  add(all->excludedSubtrees, &constraints.excluded);
  return constraints;
}

bool is_well_formed(const Names& names) {
  return std::ranges::all_of(names.dns, is_ascii) && std::ranges::all_of(names.emails, is_ascii) &&
         std::ranges::all_of(names.uris, is_uri) &&
         std::ranges::all_of(names.ips, [](View ip) { return ip.size() == 4 || ip.size() == 16; });
}

bool is_well_formed(const NameConstraints& constraints) {
  const Names &permitted = constraints.permitted, &excluded = constraints.excluded;
  if (permitted.empty() && excluded.empty())
    return !constraints.is_present || permitted.has_other_kind || excluded.has_other_kind;
  return is_well_formed_subtree(permitted) && is_well_formed_subtree(excluded);
}

std::string find_violation(const NameConstraints& constraints, const Names& names) {
  if (!constraints.is_present) return "";
  const Names &yes = constraints.permitted, &no = constraints.excluded;
  if (names.size() * (yes.size() + no.size()) > kMaxComparisons) return "so many names";
  for (const std::string& ip : names.ips)
    if (!is_allowed(ip, yes.ips, is_in_network, no.ips, is_in_network)) return "IP:" + ip_text(ip);
  for (const std::string& name : names.dns)
    if (!is_domain(name) || !is_allowed(name, yes.dns, is_in_domain, no.dns, may_be_in_domain))
      return printable("DNS:", name);
  for (const std::string& uri : names.uris) {
    const View authority = authority_of(uri);
    const std::string host(authority.substr(0, authority.find(':')));
    if (host.empty() || host.starts_with('[') || !parse_ip(host).empty() || !is_domain(host) ||
        !is_allowed(host, yes.uris, is_in_domain, no.uris, may_be_in_domain))
      return printable("URI:", uri);
  }
  for (const std::string& mailbox : names.emails)
    if (!domain_of_mailbox(mailbox) ||
        !is_allowed(mailbox, yes.emails, is_in_mail_domain, no.emails, is_in_mail_domain))
      return printable("email:", mailbox);
  return "";
}

}  // namespace quorate::x509
