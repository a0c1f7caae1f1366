#include "options.h"

#include <openssl/ssl.h>

#include <charconv>
#include <deque>
#include <map>

#include "quorate/plugin/auth.h"
#include "quorate/plugin/options.h"

namespace quorate::tls {
namespace {

using plugin::Code;
using plugin::Status;
using List = std::vector<std::string>;

constexpr char kDefaultCiphers[] = "ECDHE+AESGCM:ECDHE+CHACHA20";

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }

List split(std::string_view text) {
  List items;
  while (!text.empty()) {
    std::string_view item = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), item.size() + 1));
    while (item.starts_with(' ')) item.remove_prefix(1);
    while (item.ends_with(' ')) item.remove_suffix(1);
    if (!item.empty()) items.emplace_back(item);
  }
  return items;
}

struct Table : plugin::OptionTable {
  const char* keep(std::string name) { return names.emplace_back(std::move(name)).c_str(); }
  void add_list(const std::string& name, List* into) { list(keep(name), lists[name] = into); }
  std::deque<std::string> names;  // OptionTable only points to them
  std::map<std::string, List*> lists;
};

void add_endpoint(EndpointOptions* e, Table* table) {
  const std::string prefix = e->prefix(), side = e->is_peer ? "peer-" : "client-";
  const auto add_file = [&](const std::string& option, NamedFile* file) {
    file->option = option;
    table->text(file->option.c_str(), &file->path);
  };
  add_file(prefix + "cert-file", &e->cert);
  add_file(prefix + "key-file", &e->key);
  add_file(prefix + "client-cert-file", &e->dial_cert);
  add_file(prefix + "client-key-file", &e->dial_key);
  add_file(prefix + "trusted-ca-file", &e->ca);
  add_file(side + "crl-file", &e->crl);
  table->boolean(table->keep(prefix + "client-cert-auth"), &e->client_cert_auth);
  table->add_list(side + "cert-allowed-cn", &e->allowed_cns);
  table->add_list(side + "cert-allowed-hostname", &e->allowed_hostnames);
  table->boolean(table->keep(prefix + "auto-tls"), &e->auto_tls);
  table->add_list(prefix + "auto-tls-hosts", &e->auto_tls_hosts);
}

Status add_rules(const plugin::Option& option, RoleRules* out) {
  const std::string key(plugin::name_of(option)), role = key.substr(key.find('.') + 1);
  if (role.empty() || role.size() > plugin::kMaxNameBytes || out->size() == plugin::kMaxGroups)
    return invalid("roles: there may be 256 roles, with names of 1 to 1024 bytes");
  for (const std::string& text : plugin::items_of(option)) {
    const auto wrong = [&](const char* problem) {
      return invalid(std::string(key).append(": '").append(text).append("' ").append(problem));
    };
    const size_t equals = text.find('=');
    RoleRule rule{text.substr(0, equals), text.substr(equals + 1), text.ends_with('*')};
    if (equals == text.npos || rule.value.empty() || rule.value[0] == ' ' ||
        std::ranges::count(List{"cn", "o", "ou", "uri", "dns"}, rule.field) == 0)
      return wrong("is not FIELD=VALUE, with cn, o, ou, uri or dns as the field");
    if (rule.is_prefix) rule.value.pop_back();
    if (rule.value.find('*') != text.npos) return wrong("has a * that is not at its end");
    if (rule.is_prefix &&
        (rule.field == "dns" || (rule.field == "uri" && std::ranges::count(rule.value, '/') < 3)))
      return wrong(
          "would match other domains; give a whole DNS name, or a URI such as spiffe://example.org/*");
    (*out)[role].push_back(std::move(rule));
  }
  return {};
}

// Unlike in other plugins, paths are absolute, and a list may be one text with commas.
Status set(const Table& table, const plugin::Option& option) {
  if (Status s = table.apply({&option, 1}); !s.ok()) return s;
  const std::string key(plugin::name_of(option)), value(option.value.chars(), option.value.size);
  if (key.ends_with("-file") && !value.empty() && value[0] != '/')
    return invalid(key + ": '" + value + "' is not an absolute path");
  if (table.lists.contains(key) && !plugin::is_list(option)) *table.lists.at(key) = split(value);
  return {};
}

Status check_pair(const NamedFile& cert, const NamedFile& key) {
  if (cert.path.empty() == key.path.empty()) return {};
  return invalid("--" + cert.option + " and --" + key.option + " must be given together");
}

Status check_endpoint(const EndpointOptions& e, const Options& options) {
  if (Status s = check_pair(e.cert, e.key); !s.ok()) return s;
  if (Status s = check_pair(e.dial_cert, e.dial_key); !s.ok()) return s;
  const std::string side = e.is_peer ? "--peer-" : "--client-";
  if (!e.allowed_cns.empty() && !e.allowed_hostnames.empty())
    return invalid(side + "cert-allowed-cn and " + side + "cert-allowed-hostname are mutually exclusive");
  if (!e.is_self_signed()) return {};
  if (options.auto_tls_years == 0) return invalid("--self-signed-cert-validity must be at least 1 (year)");
  // etcd starts, and silently accepts any peer.
  if (e.is_peer && e.requires_client_cert())
    return invalid(
        "--peer-auto-tls cannot be combined with --peer-client-cert-auth or --peer-trusted-ca-file: no "
        "member "
        "could verify another's self-signed certificate; give --peer-cert-file and --peer-key-file, or drop "
        "those flags to encrypt without authenticating");
  return {};
}

Status parse_version(const char* option, const std::string& text, int* version) {
  if (text == "TLS1.2") *version = TLS1_2_VERSION;
  if (text == "TLS1.3") *version = TLS1_3_VERSION;
  if (text.empty() || text == "TLS1.2" || text == "TLS1.3") return {};
  return invalid(std::string("--") + option + ": '" + text + "' is neither TLS1.2 nor TLS1.3");
}

// `suites` has IANA's names, as Go and so etcd use them. As there, the suites of TLS 1.3 are always enabled.
Status parse_ciphers(const List& suites, ProtocolOptions* out) {
  if (suites.empty()) {
    out->ciphers = kDefaultCiphers;
    return {};
  }
  if (out->min_version == TLS1_3_VERSION)
    return invalid("--cipher-suites: cipher suites cannot be configured when only TLS1.3 is enabled");
  for (std::string suite : suites) {
    if (suite.ends_with("_CHACHA20_POLY1305")) suite += "_SHA256";
    if (suite.find("_RC4_") != std::string::npos || suite.find("_3DES_") != std::string::npos) {
      out->dropped_ciphers.push_back(suite);
      continue;
    }
    const std::string_view name = OPENSSL_cipher_name(suite.c_str());
    if (name == "(NONE)" || suite.find("_NULL_") != std::string::npos ||
        suite.find("_anon_") != std::string::npos)
      return invalid(std::string("--cipher-suites: unexpected TLS cipher suite '").append(suite).append("'"));
    if (suite.find("_WITH_") != std::string::npos)
      out->ciphers.append(out->ciphers.empty() ? "" : ":").append(name);
  }
  if (!out->ciphers.empty()) return {};
  if (out->max_version == TLS1_2_VERSION)
    return invalid(
        "--cipher-suites names no secure suite of TLS 1.2, and --tls-max-version excludes TLS 1.3");
  out->min_version = TLS1_3_VERSION;
  return {};
}

}  // namespace

Status parse_options(plugin::View<plugin::Option> given, Options* out) {
  std::string min_version, max_version, years = "1";
  List suites;
  Table table;
  table.text("tls-min-version", &min_version).text("tls-max-version", &max_version);
  table.text("self-signed-cert-validity", &years).text("auto-tls-dir", &out->auto_tls_dir);
  table.boolean("peer-skip-client-san-verification", &out->peer.skip_address_check);
  table.add_list("cipher-suites", &suites);
  table.add_list("user-from", &out->client.user_from);
  out->peer.is_peer = true;
  add_endpoint(&out->client, &table);
  add_endpoint(&out->peer, &table);
  for (const plugin::Option& option : given) {
    Status s =
        plugin::name_of(option).starts_with("roles.") ? add_rules(option, &out->roles) : set(table, option);
    if (!s.ok()) return s;
  }
  for (const std::string& source : out->client.user_from)
    if (source != "cn" && source != "uri" && source != "dns")
      return invalid("user-from: '" + source + "' is not cn, uri or dns");
  const auto parsed = std::from_chars(years.data(), years.data() + years.size(), out->auto_tls_years);
  if (parsed.ec != std::errc() || parsed.ptr != years.data() + years.size())
    return invalid("--self-signed-cert-validity: '" + years + "' is not a number of years");
  ProtocolOptions& protocol = out->protocol;
  protocol.min_version = TLS1_2_VERSION;
  protocol.max_version = TLS1_3_VERSION;
  if (Status s = parse_version("tls-min-version", min_version, &protocol.min_version); !s.ok()) return s;
  if (Status s = parse_version("tls-max-version", max_version, &protocol.max_version); !s.ok()) return s;
  Status status = protocol.min_version > protocol.max_version
                      ? invalid("--tls-min-version is greater than --tls-max-version")
                      : parse_ciphers(suites, &protocol);
  // A contradiction does not stop a member that has no certificate.
  const auto has_certificate = [](const EndpointOptions& e) { return e.auto_tls || !e.cert.path.empty(); };
  if (!status.ok() && (has_certificate(out->client) || has_certificate(out->peer))) return status;
  if (!status.ok()) protocol = {protocol.min_version, TLS1_3_VERSION, kDefaultCiphers, {}};
  if (Status s = check_endpoint(out->client, *out); !s.ok()) return s;
  return check_endpoint(out->peer, *out);
}

}  // namespace quorate::tls
