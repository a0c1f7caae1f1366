// console/src/cluster/tls_findings.ts and the alerts have the same rules.
#include "tools/ctl/status/tls_findings.h"

#include <algorithm>

#include "quorate/plugin/auth_channel_health.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::status {
namespace {

using Findings = std::vector<Finding>;

std::string describe_expiry(int64_t end, int64_t now) {
  return (end <= now ? "expired at " : "expires at ") + utc_time(end);
}

void check_expiry(const Member& member, int64_t now, Findings* out) {
  std::vector<Expiry> due = member.report->tls.expiries;
  std::erase_if(due, [&](const Expiry& expiry) { return expiry.due_unix_s >= now; });
  const std::optional<Expiry> first = earliest_of(due);
  if (!first) return;
  out->push_back({first->unix_s <= now, "certificate", member.id,
                  "A certificate of " + label_of(member) + " " + describe_expiry(first->unix_s, now) +
                      ". Replace it" + (first->file.empty() ? "" : " in " + printable(first->file)) + "."});
}

const char* describe_problem(uint64_t problem) {
  switch (static_cast<plugin::FileProblem>(problem)) {
    case plugin::FileProblem::kNotLoaded:
      return "cannot be loaded";
    case plugin::FileProblem::kWrongHost:
      return "is not valid for that member's address";
    default:
      return "does not pass that member's own checks of peers, such as --peer-trusted-ca-file";
  }
}

void check_files(const Member& member, Findings* out) {
  for (const auto& [path, problem] : member.report->tls.file_problems)
    out->push_back(
        {false, "tls-file", member.id,
         join({"The file ", printable(path), " of ", label_of(member), " ", describe_problem(problem),
               ". Restart no member until you have corrected what its log names."},
              "")});
}

// Members that do not list their CAs are taken to trust it.
void check_trust(const Cluster& cluster, const Member& member, Findings* out) {
  std::vector<std::string> refusing;
  for (const Member& other : cluster.members) {
    if (!other.report || other.report->tls.peer_authorities.empty()) continue;
    const std::set<std::string>& trusted = other.report->tls.peer_authorities;
    const auto is_unknown = [&](const auto& issuers) {
      return std::ranges::find_first_of(trusted, issuers.second) == trusted.end();
    };
    if (std::ranges::any_of(member.report->tls.peer_issuers, is_unknown)) refusing.push_back(label_of(other));
  }
  if (refusing.empty()) return;
  out->push_back({false, "peer-ca", member.id,
                  "The CA of " + label_of(member) + " is missing from the --peer-trusted-ca-file of " +
                      join(refusing, ", ") + ". Restart no member until you have added it."});
}

void check_revocations(const Cluster& cluster, Findings* out) {
  std::map<std::string, std::set<std::string>> digests;  // by option
  std::map<std::string, std::vector<std::string>> counts;
  for (const Member& member : cluster.members) {
    if (!member.report) continue;
    for (const auto& [option, list] : member.report->tls.revocations) {
      digests[option].insert(list.digest);
      counts[option].push_back(std::to_string(list.count) + " on " + label_of(member));
    }
  }
  for (const auto& [option, different] : digests) {
    if (different.size() < 2) continue;
    return out->push_back({false, "revocations-differ", 0,
                           join({"The members revoke different certificates in --", printable(option), ": ",
                                 join(counts[option], ", "),
                                 ". Some still accept a revoked one. Install the newest list on all."},
                                "")});
  }
}

// A member that a client has left does not see its renewal, but another does.
std::vector<DueClient> due_clients_of(const Cluster& cluster) {
  std::vector<DueClient> due;
  std::set<std::string> renewed;
  for (const Member& member : cluster.members) {
    if (!member.report) continue;
    const TlsReport& tls = member.report->tls;
    due.insert(due.end(), tls.due_clients.begin(), tls.due_clients.end());
    renewed.insert(tls.renewed_keys.begin(), tls.renewed_keys.end());
  }
  std::erase_if(due, [&](const DueClient& one) { return !one.is_connected && renewed.contains(one.key); });
  return due;
}

void check_client_certificates(const Cluster& cluster, int64_t now, Findings* out) {
  const std::vector<DueClient> due = due_clients_of(cluster);
  if (due.empty()) return;
  std::set<std::string> users;
  for (const Member& member : cluster.members) {
    if (!member.report) continue;
    for (const auto& [key, user] : member.report->tls.users)
      if (std::ranges::count(due, key, &DueClient::key) != 0) users.insert(go_quote(user));
  }
  const std::string whose = users.empty() ? "; a user with the role quorate:monitor or root can see whose"
                                          : ": " + join({users.begin(), users.end()}, ", ");
  const int64_t first = std::ranges::min(due, {}, &DueClient::unix_s).unix_s;
  out->push_back({false, "client-certificate", 0,
                  "Clients' certificates are near their end" + whose + ". The first, or its CA, " +
                      describe_expiry(first, now) + ". Renew them, and make those clients reconnect."});
}

}  // namespace

std::vector<Finding> find_tls_problems(const Cluster& cluster, int64_t now_unix_s) {
  Findings findings;
  for (const Member& member : cluster.members) {
    if (!member.report) continue;
    check_expiry(member, now_unix_s, &findings);
    check_files(member, &findings);
    check_trust(cluster, member, &findings);
  }
  check_revocations(cluster, &findings);
  check_client_certificates(cluster, now_unix_s, &findings);
  return findings;
}

}  // namespace quorate::ctl::status
