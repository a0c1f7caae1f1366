#include "tools/ctl/setup/record.h"

#include <arpa/inet.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Holder, name, host, client_port, peer_port, is_founder, serials,
                                   revoked_at, metrics_port, cluster, backup_host)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Generations, oldest, issuing, newest)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Record, token, root_password, holders, further_names, standbys, primary,
                                   changed_cas)

namespace {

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

std::string without_brackets(const std::string& host) {
  return host.starts_with('[') && host.ends_with(']') ? host.substr(1, host.size() - 2) : host;
}

bool is_name(const std::string& text) { return is_word(text, "-._@:+", 64); }
bool is_cluster_name(const std::string& text) { return is_word(text, "-", 24); }

// Calls `visit(object, key, default value)` for the fields that version 1 lacks.
template <typename Visit>
void for_each_optional_field(nlohmann::json& json, Visit visit) {
  const nlohmann::json record = Record(), holder = Holder();
  for (const char* key : {"further_names", "standbys", "primary", "changed_cas"})
    visit(json, key, record.at(key));
  for (nlohmann::json& one : json.at("holders"))
    for (const char* key : {"metrics_port", "cluster", "backup_host"}) visit(one, key, holder.at(key));
}

void validate(const Record& record) {
  const auto require = [](bool is_valid, const std::string& name) {
    if (!is_valid) throw std::runtime_error("the entry " + go_quote(name) + " is invalid");
  };
  require(record.has_cluster(record.primary), "primary");
  for (const Holder& one : record.holders)
    require(is_name(one.name) && record.has_cluster(one.cluster), one.name);
  for (const auto& [name, source] : record.standbys)
    require(is_cluster_name(name) && record.has_cluster(source), name);
  for (const auto& [name, ca] : record.changed_cas)
    require(1 <= ca.oldest && ca.oldest <= ca.issuing && ca.issuing <= ca.newest, name);
}

}  // namespace

bool is_ip_address(const std::string& host) {
  in6_addr address{};
  return inet_pton(AF_INET, host.c_str(), &address) == 1 || inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

std::string host_and_port(const std::string& host, int64_t port) {
  return (host.find(':') == host.npos ? host : "[" + host + "]") + ":" + std::to_string(port);
}

std::string peer_ca_of(const std::string& cluster) {
  return cluster == kFirstCluster ? "peer-ca" : "peer-ca-" + cluster;
}

std::string standby_user_of(const std::string& cluster) { return "standby-" + cluster; }

std::string generation_name(const std::string& ca, int generation) {
  return generation == 1 ? ca : ca + "." + std::to_string(generation);
}

std::string Holder::folder() const {
  if (is_backup()) return "backup";
  return is_member() ? "members/" + name : name == kAdministrator ? "admin" : "clients/" + name;
}

std::string Holder::url(int64_t port) const { return "https://" + host_and_port(host, port); }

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

std::vector<Holder> Record::members(const std::string& cluster) const {
  std::vector<Holder> found;
  for (const Holder& one : holders)
    if (one.is_member() && one.revoked_at == 0 && one.cluster == cluster) found.push_back(one);
  return found;
}

std::vector<std::string> Record::clusters() const {
  std::vector<std::string> names = {kFirstCluster};
  for (const auto& [name, source] : standbys) names.push_back(name);
  return names;
}

std::vector<std::string> Record::former_primaries() const {
  std::vector<std::string> names;
  // The bound ends a cycle in an edited file.
  for (auto at = standbys.find(primary); at != standbys.end() && names.size() < standbys.size();
       at = standbys.find(at->second))
    names.push_back(at->second);
  return names;
}

std::string Record::initial_cluster(const std::string& cluster) const {
  std::vector<std::string> entries;
  for (const Holder& one : members(cluster)) entries.push_back(one.name + "=" + one.url(one.peer_port));
  return join(entries, ",");
}

std::string Record::endpoints(const std::string& cluster) const {
  std::vector<std::string> urls;
  for (const Holder& one : members(cluster)) urls.push_back(one.url(one.client_port));
  return join(urls, ",");
}

std::vector<std::string> Record::cas() const {
  std::vector<std::string> names = {kClientCa};
  for (const std::string& cluster : clusters()) names.push_back(peer_ca_of(cluster));
  return names;
}

Generations Record::generations(const std::string& ca) const {
  return changed_cas.contains(ca) ? changed_cas.at(ca) : Generations();
}

std::string format_record(const Record& record) {
  nlohmann::json json = record;
  for_each_optional_field(json, [](nlohmann::json& object, const char* key, const nlohmann::json& usual) {
    if (object.at(key) == usual) object.erase(key);
  });
  json["version"] = 2;
  return json.dump(2) + "\n";
}

Record parse_record(const std::string& text) {
  auto json = nlohmann::json::parse(text);
  const auto version = json.at("version").get<int64_t>();
  if (version < 1) throw std::runtime_error("its version is invalid");
  if (version > 2)
    throw Failure(kError, "ca/setup.json has version " + std::to_string(version) +
                              ", which a later release has written; use that release's quoratectl");
  for_each_optional_field(json, [](nlohmann::json& object, const char* key, const nlohmann::json& usual) {
    object.emplace(key, usual);
  });
  auto record = json.get<Record>();
  validate(record);
  return record;
}

Holder parse_client(const std::string& name) {
  if (is_name(name)) return {name};
  throw Failure(kBadArguments,
                "the name " + go_quote(name) +
                    " must begin with a letter or digit, and have at most 64 of these and of -._@:+");
}

Holder parse_member(const std::string& name_and_host, int64_t client_port, int64_t peer_port) {
  const size_t equals = name_and_host.find('=');
  const std::string host =
      equals == std::string::npos ? "" : without_brackets(name_and_host.substr(equals + 1));
  if (!is_host(host))
    throw Failure(kBadArguments,
                  go_quote(name_and_host) +
                      " is not of the form n1=10.0.0.1 or n1=db1.example.com; separate members with "
                      "spaces, and set ports with --client-port and --peer-port");
  return {parse_client(name_and_host.substr(0, equals)).name, host, client_port, peer_port};
}

std::string parse_host(const std::string& flag, const std::string& text) {
  if (is_host(without_brackets(text))) return without_brackets(text);
  throw Failure(kBadArguments, "--" + flag + ": " + go_quote(text) + " is not an IP address or a host name");
}

std::string parse_cluster_name(const std::string& name) {
  if (is_cluster_name(name)) return name;
  throw Failure(kBadArguments,
                go_quote(name) +
                    " is no name for a cluster; use up to 24 letters, digits and dashes, as in --standby=dr");
}

}  // namespace quorate::ctl::setup
