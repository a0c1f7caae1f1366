#include "tools/ctl/status/output.h"

#include <algorithm>

#include "tools/ctl/json.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::status {
namespace {

using std::to_string;

std::string role_of(const Cluster& cluster, const Member& member) {
  if (member.is_learner) return "learner";
  return member.id != 0 && member.id == leader_of(cluster) ? "leader" : "follower";
}

std::string state_of(const Member& member) {
  if (member.report) return "up";
  return member.has_started() ? "unreachable" : "not started";
}

std::vector<std::string> alarm_types(const Cluster& cluster, const Member& member) {
  std::vector<std::string> types;
  for (const Alarm& alarm : alarms_of(cluster))
    if (alarm.member == member.id) types.push_back(alarm.type);
  return types;
}

std::optional<uint64_t> priority_of(const Member& member) {
  return member.report ? member.report->leader_priority : std::nullopt;
}

bool has_priorities(const Cluster& cluster) {
  constexpr uint64_t kDefault = 5;
  return std::ranges::any_of(
      cluster.members, [&](const Member& one) { return priority_of(one).value_or(kDefault) != kDefault; });
}

Row row_of(const Cluster& cluster, const Member& member) {
  std::string role = role_of(cluster, member);
  if (!member.report) role = (role == "follower" ? "" : role + ", ") + state_of(member);
  std::string version, engine, lag, size, expiry;
  if (const std::optional<Report>& report = member.report) {
    version = version_of(*report);
    engine = report->engine;
    lag = to_string(lag_of(cluster, *report));
    size = format_bytes(report->used);
    if (report->quota != 0)
      size += " / " + format_quota(report->quota) + " (" + to_string(percent_of_quota(*report)) + "%)";
    if (const auto first = earliest_of(report->tls.expiries)) expiry = format_date(first->unix_s);
  }
  Row row = {member.has_started() ? label_of(member) : "",
             member.id == 0 ? "" : hex(member.id),
             role,
             version,
             engine,
             lag,
             size,
             join(alarm_types(cluster, member), ","),
             expiry};
  const std::optional<uint64_t> priority = priority_of(member);
  if (has_priorities(cluster)) row.push_back(priority ? to_string(*priority) : "");
  for (std::string& cell : row) cell = cell.empty() ? "-" : printable(cell);
  return row;
}

// One line for the members that have the same ones.
std::string list_plugins(const Cluster& cluster) {
  std::map<std::string, std::vector<std::string>> labels;
  for (const Member& member : cluster.members) {
    std::vector<std::string> names;
    for (const auto& [name, version] : plugins_of(member))
      names.push_back(printable(join({name, version}, " ")));
    if (!names.empty()) labels[join(names, ", ")].push_back(label_of(member));
  }
  std::vector<std::string> lines;
  lines.reserve(labels.size());
  for (const auto& [names, members] : labels)
    lines.push_back("Plugins of " + join(members, ", ") + ": " + names + "\n");
  std::ranges::sort(lines);
  return join(lines, "");
}

// Only where there is a choice: gRPC is the default, and HTTP cannot call members.
std::string list_peer_transports(const Cluster& cluster) {
  std::map<std::string, std::vector<std::string>> labels;
  bool has_choice = false;
  for (const Member& member : cluster.members) {
    if (!member.report || member.report->peer_transport.empty()) continue;
    labels[member.report->peer_transport].push_back(label_of(member));
    for (const auto& [name, version] : member.report->plugins)
      has_choice |= name.starts_with("transport-") && name != "transport-grpc" && name != "transport-http";
  }
  if (!has_choice) return "";
  std::string text;
  for (const auto& [transport, members] : labels)
    text += join({"Peer transport of ", join(members, ", "), ": ", printable(transport), "\n"}, "");
  return text;
}

// A promoted standby works like any other cluster, and gets no line.
std::string describe_standby(const Cluster& cluster) {
  const StandbyReport* standby = standby_of(cluster);
  if (standby == nullptr || standby->role == "primary") return "";
  std::string text = "This cluster is a standby";
  if (!standby->sources.empty()) text += " of " + printable(join(standby->sources, ", "));
  return text + ". Role: " + printable(standby->role) + ". Lag: " + to_string(standby->lag_revisions) +
         " revisions, " + to_string(standby->lag_s) + " s.\n";
}

Json text_or_null(const std::string& text) { return text.empty() ? Json() : Json(text); }

// A string, because many JSON readers round a number of 64 bits.
Json id_or_null(uint64_t id) { return id == 0 ? Json() : Json(hex(id)); }

Json member_json(const Cluster& cluster, const Member& member) {
  const Report report = member.report.value_or(Report());
  const auto number = [&](uint64_t value) { return member.report ? Json(value) : Json(); };
  Json plugins;
  for (const auto& [name, version] : report.plugins) plugins[name] = version;
  const std::optional<Expiry> expiry = earliest_of(report.tls.expiries);
  return {{"id", id_or_null(member.id)},
          {"name", text_or_null(member.name)},
          {"state", state_of(member)},
          {"role", role_of(cluster, member)},
          {"leaderPriority", report.leader_priority ? Json(*report.leader_priority) : Json()},
          {"peerURLs", member.peer_urls},
          {"clientURLs", member.client_urls},
          {"quorateVersion", text_or_null(report.quorate_version)},
          {"apiVersion", text_or_null(report.api_version)},
          {"engine", text_or_null(report.engine)},
          {"plugins", plugins},
          {"peerTransport", text_or_null(report.peer_transport)},
          {"lag", number(lag_of(cluster, report))},
          {"usedBytes", number(report.used)},
          {"quotaBytes", report.quota == 0 ? Json() : Json(report.quota)},
          {"alarms", alarm_types(cluster, member)},
          {"certificateExpiry", text_or_null(expiry ? utc_time(expiry->unix_s) : "")}};
}

Json finding_json(const Finding& finding) {
  return {{"severity", finding.is_error ? "error" : "warning"},
          {"kind", finding.kind},
          {"member", id_or_null(finding.member)},
          {"message", finding.text}};
}

}  // namespace

std::string to_text(const Cluster& cluster, const std::vector<Finding>& findings) {
  std::vector<Row> rows;
  rows.reserve(cluster.members.size());
  for (const Member& member : cluster.members) rows.push_back(row_of(cluster, member));
  Row header = {"NAME", "ID", "ROLE", "VERSION", "ENGINE", "LAG", "SIZE / QUOTA", "ALARMS", "CERT EXPIRY"};
  if (has_priorities(cluster)) header.emplace_back("PRIORITY");
  std::string text = format_table(header, rows) + list_plugins(cluster) + list_peer_transports(cluster) +
                     describe_standby(cluster);
  if (findings.empty()) text += "Nothing needs attention.\n";
  for (const Finding& finding : findings)
    text.append(finding.is_error ? "Error: " : "Warning: ").append(finding.text).append("\n");
  return text;
}

std::string to_json(const Cluster& cluster, const std::vector<Finding>& findings) {
  Json all = {{"clusterID", id_or_null(cluster.id)},
              {"leader", id_or_null(leader_of(cluster))},
              {"members", json_array(cluster.members, std::bind_front(member_json, std::cref(cluster)))},
              {"findings", json_array(findings, finding_json)}};
  if (const StandbyReport* standby = standby_of(cluster))
    all["standby"] = {{"role", standby->role},
                      {"sourceURLs", standby->sources},
                      {"lagRevisions", standby->lag_revisions},
                      {"lagSeconds", standby->lag_s}};
  return dump(all);
}

}  // namespace quorate::ctl::status
