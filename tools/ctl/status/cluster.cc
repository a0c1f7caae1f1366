#include "tools/ctl/status/cluster.h"

#include <algorithm>
#include <ctime>
#include <tuple>

#include "tools/ctl/text.h"

namespace quorate::ctl::status {
namespace {

int sources_of(const Report& report) {
  return (report.status_error.empty() ? 2 : 0) + (report.metrics_error.empty() ? 1 : 0);
}

bool belongs_to(const Report& report, const Member& member, const Cluster& cluster) {
  // Clusters that were started with the same flags have the same member IDs.
  return report.id == member.id &&
         (cluster.id == 0 || report.cluster_id == 0 || report.cluster_id == cluster.id);
}

std::string why_no_report(const Member& member, const std::vector<Report>& reports) {
  std::vector<std::string> causes;
  for (const Report& report : reports) {
    if (std::ranges::find(member.client_urls, report.endpoint) == member.client_urls.end()) continue;
    causes.push_back(report.id == 0 ? report.status_error
                                    : report.endpoint + " leads to another member, " + hex(report.id));
  }
  return causes.empty() ? "it has no client URL to ask" : join(causes, "; ");
}

// Without a list, each endpoint stands for a member.
void add_unlisted_members(const std::vector<Report>& reports, Cluster* cluster) {
  for (const Report& report : reports) {
    if (report.id != 0 && std::ranges::count(cluster->members, report.id, &Member::id) != 0) continue;
    Member& member = cluster->members.emplace_back();
    member.id = report.id;
    member.is_learner = report.is_learner;
    member.client_urls = {report.endpoint};
  }
}

}  // namespace

void add_reports(const std::vector<Report>& reports, Cluster* cluster) {
  if (!cluster->list_error.empty()) add_unlisted_members(reports, cluster);
  std::vector<Member>& members = cluster->members;
  for (const Report& report : reports) {
    if (report.id == 0) {
      const auto has_url = [&](const Member& m) {
        return std::ranges::count(m.client_urls, report.endpoint) != 0;
      };
      if (std::ranges::none_of(members, has_url)) cluster->dead_endpoints.push_back(report);
      continue;
    }
    const auto member =
        std::ranges::find_if(members, [&](const Member& m) { return belongs_to(report, m, *cluster); });
    if (member == members.end())
      cluster->strangers.push_back(report);
    else if (!member->report || sources_of(report) > sources_of(*member->report))
      member->report = report;
  }
  for (Member& member : members) {
    if (!member.report && member.has_started()) member.error = why_no_report(member, reports);
  }
  std::ranges::stable_sort(members, {}, [](const Member& m) { return std::tuple(m.name.empty(), m.name); });
}

void add_status_error(std::string_view text, Report* report) {
  if (text == "etcdserver: no leader") return;
  // An alarm is in protobuf's text form, "memberID:1 alarm:NOSPACE", with any blanks and no ID if that is 0.
  Alarm alarm;
  if (text.starts_with("memberID:") || text.starts_with("alarm:")) {
    for (const std::string& word : split(text, ' ')) {
      const std::string value = word.substr(word.find(':') + 1);
      if (word.starts_with("memberID:")) alarm.member = to_uint(value).value_or(0);
      if (word.starts_with("alarm:")) alarm.type = value;
    }
  }
  if (alarm.type.empty())
    report->errors.emplace_back(text);
  else
    report->alarms.insert(alarm);
}

uint64_t leader_of(const Cluster& cluster) {
  uint64_t leader = 0, term = 0;
  for (const Member& member : cluster.members) {
    if (!member.report) continue;
    const uint64_t named = member.report->is_leader ? member.id : member.report->leader;
    if (named == 0 || (leader != 0 && member.report->term <= term)) continue;
    leader = named;
    term = member.report->term;
  }
  return leader;
}

std::map<uint64_t, uint64_t> rival_leaders(const Cluster& cluster) {
  std::map<uint64_t, uint64_t> terms;
  const auto add = [&](const Report& report) {
    if (report.is_leader && (report.cluster_id == 0 || report.cluster_id == cluster.id))
      terms[report.id] = report.term;
  };
  for (const Member& member : cluster.members)
    if (member.report) add(*member.report);
  std::ranges::for_each(cluster.strangers, add);
  if (terms.size() < 2) terms.clear();
  return terms;
}

uint64_t lag_of(const Cluster& cluster, const Report& report) {
  uint64_t committed = report.applied;
  for (const Member& member : cluster.members)
    if (member.report) committed = std::max(committed, member.report->committed);
  return committed - report.applied;
}

const StandbyReport* standby_of(const Cluster& cluster) {
  const Report* latest = nullptr;
  for (const Member& member : cluster.members) {
    if (!member.report || member.report->standby.role.empty()) continue;
    if (latest == nullptr || member.report->applied > latest->applied) latest = &*member.report;
  }
  return latest == nullptr ? nullptr : &latest->standby;
}

std::set<Alarm> alarms_of(const Cluster& cluster) {
  std::set<Alarm> alarms;
  for (const Member& member : cluster.members)
    if (member.report) alarms.insert(member.report->alarms.begin(), member.report->alarms.end());
  return alarms;
}

std::string version_of(const Report& report) {
  if (!report.quorate_version.empty()) return report.quorate_version;
  return (report.is_etcd ? "etcd " : "API ") + report.api_version;
}

std::map<std::string, std::string> plugins_of(const Member& member) {
  if (!member.report) return {};
  return member.report->plugins;
}

std::optional<Expiry> earliest_of(const std::vector<Expiry>& expiries) {
  if (expiries.empty()) return std::nullopt;
  Expiry first = std::ranges::min(expiries, {}, &Expiry::unix_s);
  first.due_unix_s = std::ranges::min(expiries, {}, &Expiry::due_unix_s).due_unix_s;
  return first;
}

int percent_of_quota(const Report& report) {
  return static_cast<int>(
      std::min(100 * static_cast<double>(report.used) / static_cast<double>(report.quota), 1e6));
}

std::string printable(std::string_view text) {
  const std::string quoted = go_quote(text);
  const auto escapes = static_cast<size_t>(std::ranges::count(text, '"') + std::ranges::count(text, '\\'));
  return quoted.size() == text.size() + escapes + 2 ? std::string(text) : quoted;
}

std::string label_of(const Member& member) {
  if (member.name.empty())
    return member.client_urls.empty() ? hex(member.id) : printable(member.client_urls[0]);
  return member.name.find_first_of(" \"") == std::string::npos ? printable(member.name)
                                                               : go_quote(member.name);
}

std::string format_date(int64_t unix_s) {
  const std::string time = utc_time(unix_s);
  return time.substr(0, time.find('T'));
}

}  // namespace quorate::ctl::status
