// console/src/cluster/findings.ts has the same rules. tests/tools/testdata/findings.json tests both.
#include "tools/ctl/status/findings.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>

#include "api/ids.h"
#include "tools/ctl/status/tls_findings.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::status {
namespace {

using std::to_string;

// The first four are those of the alert rules in packaging/.
constexpr int kQuotaPercent = 85;
constexpr uint64_t kConnectionPercent = 80;
constexpr uint64_t kWatchLagSeconds = 10;
constexpr uint64_t kPluginCallSeconds = 10;
constexpr uint64_t kPluginFailingSeconds = 10;
constexpr double kPluginSlowSeconds = 0.5;
constexpr uint64_t kCallWaitSeconds = 5;
constexpr double kClockSeconds = 2;  // as in the member's log
constexpr uint64_t kMaxLag = 5000;
constexpr int64_t kDay = 86400;
// No metric has the retention, and automatic compaction waits for all of it after each start. So these are
// above the usual retentions: a day before the first compaction, and a week once there has been one.
constexpr uint64_t kMaxOldVersions = 100'000;
constexpr int64_t kFirstCompactionWait = kDay + 7200, kNextCompactionWait = 8 * kDay;

class Inspection {
 public:
  Inspection(const Cluster& cluster, int64_t now)
      : cluster_(cluster), now_(now), leader_(leader_of(cluster)) {}

  std::vector<Finding> run() && {
    check_split();
    if (is_listed())
      check_quorum();
    else
      error("no-member-list", 0,
            "Cannot list the members, so only the endpoints are shown: " + printable(cluster_.list_error) +
                ".");
    check_alarms();
    check_copies();
    for (const Member& member : cluster_.members) {
      if (!member.report) {
        check_absent(member);
        continue;
      }
      check_raft(member, *member.report);
      check_storage(member, *member.report);
      if (member.id == leader_) check_history(member.report->history);
      if (member.id == leader_) check_preferred(*member.report);
      check_clients(member, *member.report);
      check_access(member, *member.report);
      check_plugin_latency(member, *member.report);
      check_clock(member, *member.report);
      check_links(member, *member.report);
      check_sources(member, *member.report);
    }
    for (const Report& report : cluster_.strangers)
      error("stranger", 0,
            join({"The endpoint ", printable(report.endpoint),
                  " is not in this cluster: it leads to the member ", hex(report.id),
                  report.cluster_id == 0 ? "" : " of the cluster " + hex(report.cluster_id), "."},
                 ""));
    check_dead_endpoints();
    std::ranges::move(find_tls_problems(cluster_, now_), std::back_inserter(findings_));
    check_prefix_quotas();
    check_same_limits();
    check_versions();
    check_auth_plugins();
    check_plugin_versions();
    std::stable_partition(findings_.begin(), findings_.end(),
                          [](const Finding& one) { return one.is_error; });
    return std::move(findings_);
  }

 private:
  bool is_listed() const { return cluster_.list_error.empty(); }
  void error(const char* kind, uint64_t member, std::string text) {
    findings_.push_back({true, kind, member, std::move(text)});
  }
  void warn(const char* kind, uint64_t member, std::string text) {
    findings_.push_back({false, kind, member, std::move(text)});
  }

  std::string labels_of(const std::vector<uint64_t>& ids) const {
    std::vector<std::string> labels;
    for (const uint64_t id : ids) {
      const auto member = std::ranges::find(cluster_.members, id, &Member::id);
      labels.push_back(member != cluster_.members.end() ? label_of(*member) : hex(id));
    }
    return join(labels, ", ");
  }

  void check_split() {
    constexpr char kAdvice[] =
        ". The cluster may have split into two that take different writes. Delete no data, and follow "
        "QuorateClusterSplit in docs/operate/runbooks.md.";
    std::vector<uint64_t> leaders;
    for (const auto& [id, term] : rival_leaders(cluster_)) leaders.push_back(id);
    if (cluster_.has_lasting_rivals && !leaders.empty())
      error("two-leaders", 0, "Several members lead at once: " + labels_of(leaders) + kAdvice);
    for (const Member& member : cluster_.members) {
      if (member.report && !member.report->conflicts.empty())
        error("members-disagree", member.id,
              label_of(member) + " disagrees with " + labels_of(member.report->conflicts) +
                  " about who is a member" + kAdvice);
    }
  }

  // Members publish their names after the first election.
  bool is_founding() const {
    return std::ranges::all_of(cluster_.members, [](const Member& member) {
      return member.name.empty() && member.client_urls.empty();
    });
  }

  void check_quorum() {
    size_t voters = 0, responding = 0;
    for (const Member& member : cluster_.members) {
      voters += member.is_learner ? 0 : 1;
      responding += !member.is_learner && member.report ? 1 : 0;
    }
    const size_t quorum = voters / 2 + 1;
    const std::string count = "Voting members that answer: " + to_string(responding) + " of " +
                              to_string(voters) + "; a quorum is " + to_string(quorum) + ". ";
    const bool has_leader = std::ranges::any_of(
        cluster_.members, [](const Member& member) { return member.report && member.report->has_leader; });
    if (!has_leader && responding > 0) {
      is_leaderless_ = true;
      error("no-leader", 0,
            "The cluster has no leader and accepts no writes. " + count +
                (is_founding() ? "It is empty, and waits for all of its founders. If it has had data, see "
                                 "docs/operate/recovery.md."
                 : responding < quorum
                     ? "Start the others. If a majority is lost for good, see docs/operate/recovery.md."
                     : "If this lasts, check the network between them."));
    } else if (responding < quorum && std::ranges::any_of(cluster_.members, [](const Member& member) {
                 return member.report && member.report->has_read;
               })) {
      is_partly_hidden_ = true;
    } else if (responding < quorum) {
      error("no-quorum", 0, count + "Unless the others are unreachable only from here, writes fail.");
    } else if (responding == quorum && responding < voters) {
      warn("no-spare", 0, count + "One more failure would stop the cluster.");
    }
    if (voters > 0 && voters % 2 == 0)
      warn("even-size", 0,
           "The cluster has " + to_string(voters) + " voting members, which is no safer than " +
               to_string(voters - 1) + ". Add or remove one.");
  }

  bool is_sealed() const { return alarms_of(cluster_).contains({api::kSealId, "CORRUPT"}); }

  void check_alarms() {
    if (is_sealed())
      return error("alarm", 0,
                   "A standby has replaced and sealed this cluster, which refuses writes, linearizable reads "
                   "and renewals. Move its clients to the new primary, and stop it. Only if no other cluster "
                   "is the primary, as after a restore, run \"quoratectl alarm disarm --fence\".");
    std::map<std::string, std::vector<std::string>> raised_by;
    for (const Alarm& alarm : alarms_of(cluster_)) {
      const auto member = std::ranges::find(cluster_.members, alarm.member, &Member::id);
      // A fence is an alarm for a random ID.
      if (alarm.type == "CORRUPT" && alarm.member != 0 && member == cluster_.members.end())
        return error(
            "alarm", 0,
            "The alarm CORRUPT is active for " + hex(alarm.member) +
                ", which is no member. A standby has fenced this cluster, which refuses writes. Do not "
                "disarm any alarm: if the standby has taken over, there would be two primaries. Run "
                "\"quoratectl standby status\" on the standby; if it is the primary, stop this cluster.");
      raised_by[alarm.type].push_back(member != cluster_.members.end() ? label_of(*member)
                                                                       : hex(alarm.member));
    }
    for (auto& [type, labels] : raised_by) {
      std::ranges::sort(labels);
      std::string text = "The alarm " + printable(type) + " is active for " + join(labels, ", ") + ". ";
      if (type == "NOSPACE")
        text +=
            "The cluster accepts only reads and deletes. Raise --quota-backend-bytes, or save a snapshot and "
            "then delete keys, compact and defragment. Then run \"quoratectl alarm disarm\".";
      else if (type == "CORRUPT")
        text += "The data there may be wrong. Read the member's log before you disarm the alarm.";
      else
        text += "Remove the cause, then run \"quoratectl alarm disarm\".";
      error("alarm", 0, text);
    }
  }

  void check_absent(const Member& member) {
    if (member.has_started() && is_partly_hidden_)
      return warn("not-checked", member.id,
                  label_of(member) +
                      " cannot be reached from here, so it was not checked: " + printable(member.error) +
                      ". A linearizable read has succeeded, so the cluster has a quorum.");
    if (member.has_started())
      return error("unreachable", member.id,
                   label_of(member) + " is unreachable: " + printable(member.error) + ".");
    if (is_founding())
      return error("not-started", member.id,
                   "The founder " + printable(join(member.peer_urls, ",")) +
                       " was not reached. Start it, or check that peer URL.");
    findings_.push_back({!member.is_learner, "not-started", member.id,
                         "The member " + hex(member.id) + " (" + printable(join(member.peer_urls, ",")) +
                             ") was added but has not started" +
                             (member.is_learner ? "" : ", and already counts for the quorum") +
                             ". Start it, or run \"quoratectl member remove " + hex(member.id) +
                             "\". If it is running, its log says why it has no data yet."});
  }

  void check_raft(const Member& member, const Report& report) {
    const std::string label = label_of(member);
    const uint64_t lag = lag_of(cluster_, report);
    if (!report.has_leader) {
      if (!is_leaderless_)
        error("no-leader", member.id,
              label +
                  " has no leader and accepts no writes. Check that it can reach a quorum of the members." +
                  (leader_ == 0 ? " If a majority is lost for good, see docs/operate/recovery.md." : ""));
    } else if (report.leader != 0 && report.leader != leader_) {
      if (!cluster_.has_lasting_rivals)
        warn("old-leader", member.id,
             label + " is still in the earlier term " + to_string(report.term) +
                 ". If this lasts, check its connections to the other members.");
    } else if (member.is_learner && lag <= kMaxLag) {
      warn("learner", member.id,
           label + " is a learner that has caught up. To give it a vote, run \"quoratectl member promote " +
               hex(member.id) + "\".");
    }
    if (report.has_leader && !report.read_error.empty() && !is_sealed())
      error(
          "read-failed", member.id,
          "A linearizable read through " + label + " failed: " + printable(report.read_error) +
              ". Check its log, its disk, and its connection to the leader or, on a standby, to the source.");
    if (lag > kMaxLag)
      warn("lag", member.id,
           label + " is " + to_string(lag) +
               " entries behind. If it does not catch up, check its disk and network.");
  }

  void check_preferred(const Report& report) {
    static const std::map<std::string, std::string> kReasons = {
        {"unreachable", "the leader cannot reach it"},
        {"partitioned", "it cannot reach all members that the leader reaches"},
        {"unhealthy", "its disk is slow or full, or it is repairing its data"},
        {"behind", "it does not keep up with the writes"},
        {"moved", "an operator has moved the leadership"},
        {"waiting", "it has not been healthy for long enough"},
        {"busy", "a membership change, a snapshot transfer or a standby's check is under way"}};
    for (const Report::Preferred& preferred : report.preferred) {
      const auto member = std::ranges::find(cluster_.members, preferred.id, &Member::id);
      const auto reason = kReasons.find(preferred.reason);
      if (member == cluster_.members.end() || reason == kReasons.end()) continue;
      warn("preferred-leader", preferred.id,
           label_of(*member) + " has a higher priority than the leader, but " + reason->second + "." +
               (preferred.wait_s == 0
                    ? ""
                    : " It can take over in " + to_string(preferred.wait_s) + " s at the earliest."));
    }
  }

  void check_storage(const Member& member, const Report& report) {
    for (const std::string& text : report.errors)
      error("member-error", member.id, label_of(member) + " reports: " + printable(text) + ".");
    if (report.quota != 0 && percent_of_quota(report) >= kQuotaPercent)
      warn("quota", member.id,
           label_of(member) + " uses " + to_string(percent_of_quota(report)) + "% of its quota of " +
               format_quota(report.quota) + ". " + (report.is_etcd ? "Compact and defragment" : "Compact") +
               ", delete unneeded keys, or raise --quota-backend-bytes.");
  }

  // The leader's, because automatic compaction runs there.
  void check_history(const History& history) {
    // Each key accounts for at most one revision that is not history.
    if (history.revision <= history.compacted + history.keys + kMaxOldVersions) return;
    if (history.compacts_itself == true) return;
    const bool is_first = history.compacted == 0;
    if (history.start_unix_s == 0 || (!is_first && !history.compaction_unix_s)) return;
    const int64_t since = std::max(history.start_unix_s, history.compaction_unix_s.value_or(0));
    const bool is_certain = is_first && history.compacts_itself == false;
    if (!is_certain && now_ - since <= (is_first ? kFirstCompactionWait : kNextCompactionWait)) return;
    warn("uncompacted", 0,
         "The history has " + to_string(history.revision - history.compacted) + " revisions, and " +
             (is_first ? "has never been compacted" : "has not been compacted since " + format_date(since)) +
             ". It grows until the quota is full. Set --auto-compaction-retention, or run \"quoratectl "
             "compaction\" regularly.");
  }

  void check_clients(const Member& member, const Report& report) {
    if (report.connection_limit != 0 &&
        100 * report.connections / report.connection_limit >= kConnectionPercent)
      warn("connections", member.id,
           label_of(member) + " has " + to_string(report.connections) +
               " client connections, and new ones wait at " + to_string(report.connection_limit) +
               ". Raise its hard limit on open files (LimitNOFILE=, ulimit -Hn).");
    if (report.watch_lag_s >= kWatchLagSeconds)
      warn("watch-lag", member.id,
           "A watch on " + label_of(member) + " has been behind for " + to_string(report.watch_lag_s) +
               " s. Run \"quoratectl top\", and see the column BEHIND.");
    for (const auto& [reason, seconds] : report.longest_wait_s) {
      if (seconds < kCallWaitSeconds) continue;
      const std::string wait =
          "A call to " + label_of(member) + " has waited " + to_string(seconds) + " s for ";
      if (reason == "engine")
        warn("calls-wait", member.id, wait + "the storage engine. Check the member's disk.");
      else if (reason == "quota")
        warn("calls-wait", member.id,
             wait + "other writes to a prefix that is nearly full. Raise its quota.");
      else
        warn("calls-wait", member.id,
             wait +
                 "memory, because a client reads slowly or not at all. Run \"quoratectl top\" to see who "
                 "asks for much.");
      return;
    }
  }

  void check_access(const Member& member, const Report& report) {
    const std::string label = label_of(member);
    const auto over = [&](uint64_t callers, const std::string& limit) {
      return to_string(callers) + (callers == 1 ? " caller is over " : " callers are over ") + limit +
             " on " + label + ". Run \"quoratectl top --sort=limited\".";
    };
    if (report.limited_callers != 0) warn("limited", member.id, over(report.limited_callers, "a limit"));
    if (report.unenforced_callers != 0)
      warn("limited-unenforced", member.id, over(report.unenforced_callers, "an unenforced limit"));
    if (report.has_invalid_limits)
      warn("limits-file", member.id,
           "The --limits-file of " + label +
               " is invalid, so the last valid one is in force. Correct the line that the member's log "
               "names.");
    for (const auto& [plugin, seconds] : report.plugin_call_s) {
      if (seconds >= kPluginCallSeconds)
        warn("plugin-hangs", member.id,
             join({"A call to ", printable(plugin), " on ", label, " has been running for ",
                   to_string(seconds),
                   " s, so logins may fail. Check the service behind the plugin, or restart the member."},
                  ""));
    }
    for (const auto& [plugin, seconds] : report.plugin_failing_s) {
      if (seconds >= kPluginFailingSeconds)
        warn("plugin-fails", member.id,
             join({"Calls to ", printable(plugin), " on ", label, " have had errors and no success for ",
                   to_string(seconds),
                   " s. Check the service behind the plugin; the member's log has the error."},
                  ""));
    }
    if (report.has_unused_root_password)
      warn("root-password-unused", member.id,
           "Authentication is off, although " + label +
               " has ETCD_ROOT_PASSWORD, which applies only to a new cluster. Run \"quoratectl user add "
               "root\" and "
               "\"quoratectl auth enable\", or unset the variable.");
    if (report.has_inactive_authorizer)
      warn("authorizer-inactive", member.id,
           "The authorizer plugin of " + label +
               " enforces nothing, because authentication is off. Run \"quoratectl auth enable\".");
  }

  void check_plugin_latency(const Member& member, const Report& report) {
    for (const auto& [plugin, seconds] : report.plugin_latency_s) {
      if (seconds >= kPluginSlowSeconds)
        warn("plugin-slow", member.id,
             join({"Calls to ", printable(plugin), " on ", label_of(member), " take ",
                   format_fixed(seconds, 1),
                   " s, and logins and new tokens wait for them. Check the service behind the plugin."},
                  ""));
    }
  }

  // Both ends measure a link. It is reported once, and only if the other end does not contradict.
  void check_links(const Member& member, const Report& report) {
    for (const auto& [id, seconds] : report.round_trips_s) {
      const auto other = std::ranges::find(cluster_.members, id, &Member::id);
      if (report.heartbeat_s == 0 || seconds <= report.heartbeat_s || other == cluster_.members.end())
        continue;
      if (const std::optional<Report>& back = other->report;
          back && back->round_trips_s.contains(member.id)) {
        if (&*other < &member || back->round_trips_s.at(member.id) <= back->heartbeat_s) continue;
      }
      warn("slow-link", 0,
           join({"A round trip between ", label_of(member), " and ", label_of(*other), " takes ",
                 format_fixed(1000 * seconds, 0), " ms, which is more than the heartbeat interval of ",
                 format_fixed(1000 * report.heartbeat_s, 0),
                 " ms. Writes and linearizable reads may wait for it. ",
                 "Check the network between them, and whether one of them is too busy to respond."},
                ""));
    }
  }

  // Once for each prefix, as the member with the highest share has it.
  void check_prefix_quotas() {
    std::map<std::string, std::pair<double, bool>> highest;
    for (const Member& member : cluster_.members) {
      if (!member.report) continue;
      for (const auto& [prefix, use] : member.report->prefix_quotas)
        highest[prefix] = std::max(highest[prefix], use);
    }
    for (const auto& [prefix, use] : highest) {
      const auto [share, is_enforced] = use;
      if (100 * share < kQuotaPercent) continue;
      const char* effect = !is_enforced ? ", which is not enforced"
                           : share >= 1 ? ", and refuses new keys"
                                        : "";
      const bool is_number = prefix.find_first_not_of("0123456789") == std::string::npos;
      warn("prefix-quota", 0,
           join({is_number ? "The prefix of quota " : "The prefix ", printable(prefix), " uses ",
                 format_fixed(std::floor(100 * share), 0), " % of its quota", effect,
                 ". Run \"quoratectl du\"."},
                ""));
    }
  }

  void check_same_limits() {
    LabelsByVersion by_digest;
    for (const Member& member : cluster_.members) {
      if (!member.report || member.report->quorate_version.empty()) continue;
      if (const std::string& digest = member.report->limits_digest; !digest.empty())
        by_digest[digest].push_back(label_of(member));
    }
    if (by_digest.size() > 1)
      warn("limits-differ", 0,
           "The members have different limits files: " + list_versions(by_digest) +
               ". Give all the same --limits-file.");
  }

  // While a member is absent, such an endpoint may be another address of that member.
  void check_dead_endpoints() {
    if (std::ranges::any_of(cluster_.members, [](const Member& member) { return !member.report; })) return;
    for (const Report& report : cluster_.dead_endpoints)
      warn("dead-endpoint", 0,
           join({"The endpoint ", printable(report.endpoint),
                 " does not answer, and no member has that URL: ", printable(report.status_error),
                 ". Correct --endpoints, or add the member if it is missing."},
                ""));
  }

  // Only the member that differs from most others is at fault.
  void check_clock(const Member& member, const Report& report) {
    std::vector<double> far = report.clock_offsets_s;
    std::erase_if(far, [](double seconds) { return std::abs(seconds) < kClockSeconds; });
    if (2 * far.size() <= report.clock_offsets_s.size()) return;
    warn("clock", member.id,
         "The clock of " + label_of(member) + " is " + format_fixed(std::abs(far[0]), 0) +
             (far[0] > 0 ? " s behind" : " s ahead of") +
             " the others, so tokens and certificates may be refused. Synchronize the clocks.");
  }

  void check_copies() {
    std::set<std::pair<uint64_t, std::string>> copies;
    for (const Member& member : cluster_.members)
      if (member.report) copies.insert(member.report->copies.begin(), member.report->copies.end());
    for (const auto& [id, address] : copies)
      warn(
          "copy", id,
          join(
              {"A copy of ", labels_of({id}), " calls from ", printable(address),
               ", and is refused. Stop it. If the member has moved there, run \"quoratectl member update\"."},
              ""));
  }

  void check_sources(const Member& member, const Report& report) {
    // What prevents the list, such as a missing login, also prevents this.
    if (!report.status_error.empty() && is_listed())
      warn("no-status", member.id,
           label_of(member) + " did not return its status, so its row is from its metrics: " +
               printable(report.status_error) + ".");
    if (!report.metrics_error.empty())
      warn("no-metrics", member.id,
           "Cannot read /metrics of " + label_of(member) +
               ", so its version and engine are unknown: " + printable(report.metrics_error) + ".");
  }

  // As text, 0.10.0 would come before 0.9.0.
  struct IsOlder {
    bool operator()(const std::string& a, const std::string& b) const {
      return strverscmp(a.c_str(), b.c_str()) < 0;
    }
  };
  using LabelsByVersion = std::map<std::string, std::vector<std::string>, IsOlder>;
  static std::string list_versions(const LabelsByVersion& labels) {
    std::vector<std::string> parts;
    parts.reserve(labels.size());
    for (const auto& [version, members] : labels)
      parts.push_back(printable(version) + " on " + join(members, ", "));
    return join(parts, "; ");
  }

  void check_versions() {
    LabelsByVersion labels;
    for (const Member& member : cluster_.members) {
      if (member.report && member.report->metrics_error.empty())
        labels[version_of(*member.report)].push_back(label_of(member));
    }
    if (labels.size() > 1)
      warn("versions", 0,
           "The members run different versions: " + list_versions(labels) + ". Finish the upgrade.");
  }

  // Engines and transports may differ.
  void check_auth_plugins() {
    std::set<std::string> names;
    for (const Member& member : cluster_.members) {
      for (const auto& [name, version] : plugins_of(member))
        if (name.starts_with("auth-")) names.insert(name);
    }
    for (const Member& member : cluster_.members) {
      const auto plugins = plugins_of(member);
      std::vector<std::string> missing;
      std::ranges::copy_if(names, std::back_inserter(missing),
                           [&](const std::string& name) { return !plugins.contains(name); });
      if (!plugins.empty() && !missing.empty())
        warn("auth-plugins", member.id,
             label_of(member) + " lacks " + printable(join(missing, ", ")) +
                 ", so it may accept or refuse other requests than the rest. Give all members the same "
                 "auth plugins.");
    }
  }

  // Only among members of one release: an upgrade is reported already.
  void check_plugin_versions() {
    std::map<std::pair<std::string, std::string>, LabelsByVersion> by_plugin_and_release;
    for (const Member& member : cluster_.members) {
      for (const auto& [name, version] : plugins_of(member))
        by_plugin_and_release[{name, member.report->quorate_version}][version].push_back(label_of(member));
    }
    for (const auto& [key, labels] : by_plugin_and_release) {
      if (labels.size() > 1)
        warn("plugin-versions", 0,
             "The members have different versions of " + printable(key.first) + ": " + list_versions(labels) +
                 ". Install the same one, and restart them.");
    }
  }

  const Cluster& cluster_;
  const int64_t now_;
  const uint64_t leader_;
  bool is_leaderless_ = false;     // reported once, for the whole cluster
  bool is_partly_hidden_ = false;  // more members work than can be reached from here
  std::vector<Finding> findings_;
};

}  // namespace

std::vector<Finding> find_problems(const Cluster& cluster, int64_t now_unix_s) {
  return Inspection(cluster, now_unix_s).run();
}

}  // namespace quorate::ctl::status
