#include "tools/ctl/setup/request.h"

#include <algorithm>

#include "tools/ctl/commands.h"
#include "tools/ctl/setup/instructions.h"
#include "tools/ctl/setup/settings.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

int64_t port_of(const Arguments& arguments, const std::string& flag) {
  return number_between(arguments, flag, flag == "metrics-port" ? 0 : 1, UINT16_MAX);
}

// Other ports than the usual ones suggest a shared machine, where 2381 may be taken.
int64_t default_metrics_port(Record& record, const Holder& member) {
  for (const Holder* other : record.active()) {
    if (other->client_port == member.client_port && other->peer_port == member.peer_port)
      return other->metrics_port;
  }
  return member.client_port == 2379 && member.peer_port == 2380 ? 2381 : 0;
}

Holder& add_holder(const Holder& wanted, Record* record) {
  Holder* other = record->find(wanted.name);
  if (other == nullptr) return record->holders.emplace_back(wanted);
  const auto place = [](const Holder& one) {
    return std::tie(one.host, one.client_port, one.peer_port, one.cluster, one.backup_host);
  };
  if (place(*other) == place(wanted)) return *other;
  throw Failure(kError,
                "the name " + wanted.name + " is taken by " +
                    (other->is_member() ? "the member at " + other->url(other->peer_port) + "; --move it, "
                                        : "a client; ") +
                    "choose another, or --revoke it first");
}

// A name that is used again stays in its cluster.
std::string cluster_for(const Record& record, const std::string& name) {
  std::string cluster = record.primary;
  for (const Holder& one : record.holders)
    if (one.name == name && one.is_member() && !record.members(one.cluster).empty()) cluster = one.cluster;
  return cluster;
}

// False: it exists.
bool add_standby(const std::string& name, Record* record) {
  const std::vector<Holder> members = record->members(name);
  if (!members.empty() && std::ranges::count(record->former_primaries(), name) != 0)
    throw Failure(kError, name +
                              " is a former primary, which cannot become a standby. To use its machines "
                              "again, run `setup --revoke=" +
                              names_of(members, ",") +
                              "`, and then this command with a new name, such as --standby=" + name +
                              "2. If " + record->primary + " is not promoted yet, run `setup --primary=" +
                              name + "` instead, and add members then");
  if (!members.empty()) return false;
  if (record->has_cluster(name))
    throw Failure(kError, "the name " + name + " belongs to a cluster without members; choose another");
  if (record->members(record->primary).empty())
    throw Failure(kError, "the standby has no source; name the source's --dir, or choose a --primary first");
  record->standbys[name] = record->primary;
  return true;
}

Holder& move_member(const Arguments& arguments, const Holder& wanted, Record* record) {
  Holder& member = holder_named(*record, wanted.name);
  if (!member.is_member()) throw Failure(kError, member.name + " is a client; --move is for members");
  member.host = wanted.host;
  if (arguments.given("client-port")) member.client_port = wanted.client_port;
  if (arguments.given("peer-port")) member.peer_port = wanted.peer_port;
  return member;
}

void apply_members(const Arguments& arguments, Record* record, Request* request) {
  const int64_t client_port = port_of(arguments, "client-port"), peer_port = port_of(arguments, "peer-port");
  if (client_port == peer_port) throw Failure(kBadArguments, "--client-port and --peer-port must differ");
  const bool moves = arguments.boolean("move"), is_standby = arguments.given("standby");
  if (is_standby)
    request->founds_cluster = add_standby(parse_cluster_name(arguments.text("standby")), record);
  if (moves && (is_standby || arguments.operands.size() != 1))
    throw Failure(kBadArguments, "--move takes one member, and no --standby: setup --move n3=10.0.0.9");
  if (is_standby && arguments.operands.empty())
    throw Failure(kBadArguments, "name the standby's members: setup --standby=dr s1=10.0.1.1 s2=...");
  for (const std::string& operand : arguments.operands) {
    Holder wanted = parse_member(operand, client_port, peer_port);
    wanted.is_founder = request->founds_cluster;
    wanted.cluster = is_standby ? arguments.text("standby") : cluster_for(*record, wanted.name);
    wanted.metrics_port = default_metrics_port(*record, wanted);
    Holder& member = moves ? move_member(arguments, wanted, record) : add_holder(wanted, record);
    if (arguments.given("metrics-port")) member.metrics_port = port_of(arguments, "metrics-port");
    (moves ? request->reissued : request->named).insert(member.name);
    // An interrupted first call may have left the administrator without a folder.
    if (!moves && member.is_founder && member.cluster == kFirstCluster) request->named.insert(kAdministrator);
  }
  if (!arguments.operands.empty() || !arguments.given("metrics-port")) return;
  for (Holder* holder : record->active())
    if (holder->is_member()) holder->metrics_port = port_of(arguments, "metrics-port");
}

void apply_further_names(const std::vector<std::string>& entries, Record* record, Request* request) {
  bool is_for_all = entries.empty();
  if (entries.empty()) record->further_names.clear();
  for (const std::string& entry : entries) {
    const size_t equals = entry.find('='), host = equals == entry.npos ? 0 : equals + 1;
    const std::string name = entry.substr(0, host) + parse_host("san", entry.substr(host));
    if (std::ranges::count(record->further_names, name) == 0) record->further_names.push_back(name);
    is_for_all = is_for_all || host == 0;
    if (host == 0) continue;
    const Holder& member = holder_named(*record, entry.substr(0, equals));
    if (!member.is_member()) throw Failure(kError, member.name + " is a client; --san is for members");
    request->reissued.insert(member.name);
  }
  for (const Holder* holder : record->active())
    if (is_for_all && holder->is_member()) request->reissued.insert(holder->name);
}

void check_conflicts(Record& record) {
  std::map<std::string, std::string> users;  // by address
  const auto use = [&](const std::string& name, const std::string& host, int64_t port) {
    if (host.empty() || port == 0) return;
    const auto [other, is_free] = users.emplace(host_and_port(host, port), name);
    if (is_free) return;
    throw Failure(kError, name + " has the address of " + other->second + ", " + other->first +
                              "; choose another host, --client-port, --peer-port or --metrics-port. For a "
                              "trial on one machine, use local-cluster");
  };
  for (const Holder* one : record.active()) {
    for (const int64_t port : {one->client_port, one->peer_port}) use(one->name, one->host, port);
    use("the metrics port of " + one->name, one->host, one->metrics_port);
    use("the backup service", one->backup_host, kBackupMetricsPort);
  }
  // That client would get the standby's rights.
  for (const auto& [cluster, source] : record.standbys) {
    if (const Holder* other = record.find(standby_user_of(cluster)); other != nullptr && !other->is_member())
      throw Failure(kError,
                    "a client and a standby would share the user " + other->name + "; choose another name");
  }
}

}  // namespace

int64_t number_between(const Arguments& arguments, const std::string& flag, int64_t min, int64_t max) {
  const int64_t number = arguments.integer(flag);
  if (number >= min && number <= max) return number;
  throw Failure(kBadArguments,
                "--" + flag + " must be from " + std::to_string(min) + " to " + std::to_string(max));
}

Holder& holder_named(Record& record, const std::string& name) {
  if (Holder* holder = record.find(name)) return *holder;
  std::vector<std::string> known;
  for (const Holder* holder : record.active()) known.push_back(holder->name);
  throw Failure(kError, go_quote(name) + " is unknown or revoked; the names are " + join(known, ", "));
}

Request apply_request(const Arguments& arguments, Record* record) {
  Request request;
  request.founds_cluster = record->holders.empty();
  if (request.founds_cluster) add_holder({kAdministrator}, record);
  apply_members(arguments, record, &request);
  for (const std::string& name : arguments.list("client"))
    request.named.insert(add_holder(parse_client(name), record).name);
  if (arguments.given("backup")) {
    add_holder({.name = kBackupUser, .backup_host = parse_host("backup", arguments.text("backup"))}, record);
    request.named.insert(kBackupUser);
  }
  if (arguments.given("san")) apply_further_names(arguments.list("san"), record, &request);
  check_conflicts(*record);
  return request;
}

}  // namespace quorate::ctl::setup
