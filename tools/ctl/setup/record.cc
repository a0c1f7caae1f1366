#include "tools/ctl/setup/record.h"

#include <arpa/inet.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <sstream>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Holder, name, host, client_port, peer_port, is_founder, serials,
                                   revoked_at)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Record, version, token, root_password, holders)

namespace {

bool is_ip_address(const std::string& host) {
  in6_addr address{};
  return inet_pton(AF_INET, host.c_str(), &address) == 1 || inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

bool is_word(const std::string& text, std::string_view signs, size_t max_size) {
  const auto is_alphanumeric = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  return !text.empty() && text.size() <= max_size && is_alphanumeric(text[0]) &&
         std::ranges::all_of(text, [&](char c) { return is_alphanumeric(c) || signs.find(c) != signs.npos; });
}

bool is_host(const std::string& host) {
  if (is_ip_address(host)) return host != "0.0.0.0" && host != "::";
  return is_word(host, "-._", 253) && !host.ends_with('.') &&
         host.find_first_not_of("0123456789.") != host.npos;
}

}  // namespace

std::string Holder::folder() const {
  return is_member() ? "members/" + name : name == kAdministrator ? "admin" : "clients/" + name;
}

std::string Holder::url(int64_t port) const {
  return "https://" + (host.find(':') == host.npos ? host : "[" + host + "]") + ":" + std::to_string(port);
}

std::vector<Holder*> Record::active() {
  std::vector<Holder*> found;
  for (Holder& holder : holders)
    if (holder.revoked_at == 0) found.push_back(&holder);
  return found;
}

Holder* Record::find(const std::string& name) {
  for (Holder* holder : active())
    if (holder->name == name) return holder;
  return nullptr;
}

std::string Record::initial_cluster() const {
  std::vector<std::string> entries;
  for (const Holder& one : holders)
    if (one.is_member() && one.revoked_at == 0) entries.push_back(one.name + "=" + one.url(one.peer_port));
  return join(entries, ",");
}

std::string Record::endpoints() const {
  std::vector<std::string> urls;
  for (const Holder& one : holders)
    if (one.is_member() && one.revoked_at == 0) urls.push_back(one.url(one.client_port));
  return join(urls, ",");
}

std::string format_record(const Record& record) { return nlohmann::json(record).dump(2) + "\n"; }

Record parse_record(const std::string& text) {
  const auto json = nlohmann::json::parse(text);
  if (json.at("version") != Record().version) throw std::runtime_error("a later release has written it");
  auto record = json.get<Record>();
  for (const Holder& holder : record.holders) parse_client(holder.name);
  return record;
}

Holder parse_client(const std::string& name) {
  if (is_word(name, "-._@:+", 64)) return {name};
  throw Failure(kBadArguments,
                "the name " + go_quote(name) +
                    " must begin with a letter or digit, and have at most 64 of these and of -._@:+");
}

Holder parse_member(const std::string& name_and_host, int64_t client_port, int64_t peer_port) {
  const size_t equals = name_and_host.find('=');
  std::string host = equals == std::string::npos ? "" : name_and_host.substr(equals + 1);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (!is_host(host))
    throw Failure(kBadArguments,
                  go_quote(name_and_host) +
                      " is not of the form n1=10.0.0.1 or n1=db1.example.com; separate members with "
                      "spaces, and set ports with --client-port and --peer-port");
  return {parse_client(name_and_host.substr(0, equals)).name, host, client_port, peer_port};
}

std::string member_environment(const Record& record, const Holder& member) {
  const bool has_address = is_ip_address(member.host);
  const Holder listener{.host = has_address ? member.host : "0.0.0.0"};
  std::ostringstream text;
  text << "# /etc/default/quorate. If a variable is set twice, the later line wins.\n"
       << "ETCD_NAME=" << member.name << "\nETCD_INITIAL_CLUSTER=" << record.initial_cluster()
       << "\nETCD_INITIAL_CLUSTER_STATE=" << (member.is_founder ? "new" : "existing")
       << "\nETCD_INITIAL_CLUSTER_TOKEN=" << record.token
       << "\nETCD_LISTEN_CLIENT_URLS=" << listener.url(member.client_port)
       << "\nETCD_ADVERTISE_CLIENT_URLS=" << member.url(member.client_port)
       << "\nETCD_LISTEN_PEER_URLS=" << listener.url(member.peer_port)
       << "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" << member.url(member.peer_port) << "\n";
  if (has_address)
    text << "# Connect to the others from the address in the "
            "certificate.\nETCD_FEATURE_GATES=SetMemberLocalAddr=true\n";
  text << "\n# Size these two for your data: docs/operate/sizing.md.\n"
          "ETCD_AUTO_COMPACTION_RETENTION=1h\nETCD_QUOTA_BACKEND_BYTES=8GiB\n\n"
          "ETCD_CLIENT_CERT_AUTH=true\nETCD_PEER_CLIENT_CERT_AUTH=true\n";
  constexpr std::pair<const char*, const char*> kFiles[] = {{"ETCD_CERT_FILE", "server.crt"},
                                                            {"ETCD_KEY_FILE", "server.key"},
                                                            {"ETCD_TRUSTED_CA_FILE", "ca.crt"},
                                                            {"ETCD_CLIENT_CRL_FILE", "revoked.crl"},
                                                            {"ETCD_PEER_CERT_FILE", "peer.crt"},
                                                            {"ETCD_PEER_KEY_FILE", "peer.key"},
                                                            {"ETCD_PEER_TRUSTED_CA_FILE", "peer-ca.crt"},
                                                            {"ETCD_PEER_CRL_FILE", "revoked.crl"},
                                                            {"ETCD_ROOT_PASSWORD_FILE", "root-password"},
                                                            {"QUORATE_LIMITS_FILE", "limits.toml"}};
  for (const auto& [variable, file] : kFiles)
    text << variable << "=" << kInstalledFolder << "/" << file << "\n";
  return text.str();
}

std::string client_environment(const Record& record) {
  return "# Read this file with `source`, in bash or zsh.\nexport ETCDCTL_ENDPOINTS='" + record.endpoints() +
         R"sh('
quorate_folder=$(dirname -- "$(realpath -- "${BASH_SOURCE:-$0}")")
export ETCDCTL_CACERT="$quorate_folder/ca.crt"
export ETCDCTL_CERT="$quorate_folder/client.crt"
export ETCDCTL_KEY="$quorate_folder/client.key"
)sh";
}

}  // namespace quorate::ctl::setup
