// What `quoratectl status` knows of a cluster. No I/O. Texts come from servers and may hold any bytes.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time_text.h"

namespace quorate::ctl::status {

struct Alarm {
  uint64_t member = 0;
  std::string type;  // NOSPACE, CORRUPT
  auto operator<=>(const Alarm&) const = default;
};

struct Expiry {
  int64_t unix_s = 0;
  std::string file;        // empty: the certificate of the TLS handshake
  int64_t due_unix_s = 0;  // it needs renewal from then on
};

// A client's certificate that needs renewal.
struct DueClient {
  std::string key;
  int64_t unix_s = 0;  // of its expiry
  bool is_connected = false;
};

// Keys are digests of public keys. etcd, and some channel plugins, give only `expiries`.
struct TlsReport {
  struct Revocations {
    std::string digest;
    uint64_t count = 0;
  };
  std::vector<Expiry> expiries;
  std::map<std::string, uint64_t> file_problems;              // a plugin::FileProblem, by path
  std::map<std::string, Revocations> revocations;             // by option
  std::set<std::string> peer_authorities;                     // keys
  std::map<std::string, std::set<std::string>> peer_issuers;  // by option: peers must trust one of these keys
  std::vector<DueClient> due_clients;
  std::set<std::string> renewed_keys;
  std::map<std::string, std::string> users;  // by key; only root and monitors get them
};

struct History {
  uint64_t revision = 0, compacted = 0, keys = 0;  // compacted: a revision; 0: never
  int64_t start_unix_s = 0;                        // of the process; 0: unknown
  std::optional<int64_t> compaction_unix_s;        // the last since that start, or 0; etcd 3.4 lacks it
  std::optional<bool> compacts_itself;             // etcd does not report it
};

// Of a cluster that began as a standby.
struct StandbyReport {
  std::string role;                  // empty: the cluster never was one
  std::vector<std::string> sources;  // URLs; only root and monitors get them
  uint64_t lag_revisions = 0, lag_s = 0;
};

// What one endpoint reports about the member behind it, in its Status response or in its metrics.
struct Report {
  std::string endpoint;
  std::string status_error, metrics_error;        // why that source is missing
  uint64_t id = 0;                                // 0: neither source responded, and the rest is unknown
  uint64_t cluster_id = 0, leader = 0, term = 0;  // from Status only, else 0
  bool has_leader = false, is_leader = false, is_learner = false;
  uint64_t committed = 0, applied = 0;  // log indexes
  bool is_etcd = false;
  std::string quorate_version, api_version, engine;  // empty: unknown
  uint64_t used = 0, quota = 0;                      // bytes; a quota of 0 is unknown or off
  std::set<Alarm> alarms;                            // of all members
  std::vector<std::string> errors;                   // other than alarms and a missing leader
  TlsReport tls;
  StandbyReport standby;
  std::string read_error;  // why a linearizable read failed; empty also if none was made
  History history;
  uint64_t limited_callers = 0, unenforced_callers = 0;  // over a limit of --limits-file
  bool has_invalid_limits = false, has_inactive_authorizer = false, has_unused_root_password = false;
  std::string limits_digest;  // of the file in force, or "none"; empty: unknown
  bool has_read = false;      // a linearizable read through it has succeeded
  std::map<std::string, std::pair<double, bool>> prefix_quotas;  // the used share, and whether it is enforced
  uint64_t connections = 0, connection_limit = 0;                // of clients; a limit of 0 is unknown
  uint64_t watch_lag_s = 0;
  std::map<std::string, uint64_t> longest_wait_s;    // of a call, by reason
  std::map<std::string, std::string> plugins;        // the version of each; empty: unknown
  std::map<std::string, uint64_t> plugin_call_s;     // the age of each auth plugin's oldest call
  std::map<std::string, uint64_t> plugin_failing_s;  // for how long its calls have failed
  std::map<std::string, double> plugin_latency_s;    // the median of its latest calls
  std::string peer_transport;                        // the plugin that it calls with; empty: unknown
  std::optional<uint64_t> leader_priority;
  // From the leader: the voters of higher priority, and why they do not lead.
  struct Preferred {
    uint64_t id = 0;
    std::string reason;
    uint64_t wait_s = 0;
  };
  std::vector<Preferred> preferred;
  std::vector<uint64_t> conflicts;  // running members that have removed this one, or that it has removed
  std::set<std::pair<uint64_t, std::string>> copies;  // of other members, which it refuses; with the address
  std::vector<double> clock_offsets_s;                // how far each other member is ahead
  std::map<uint64_t, double> round_trips_s;           // to the members that it is connected to
  double heartbeat_s = 0;                             // 0: unknown
};

struct Member {
  uint64_t id = 0;
  std::string name;  // empty until it has started, and if the members could not be listed
  bool is_learner = false;
  std::vector<std::string> peer_urls, client_urls;
  std::optional<Report> report;
  std::string error;  // why there is no report

  bool has_started() const { return !name.empty() || !client_urls.empty() || report; }
};

struct Cluster {
  uint64_t id = 0;
  std::string list_error;  // not empty: `members` has only those behind the given endpoints
  std::vector<Member> members;
  std::vector<Report> strangers;       // endpoints that belong to none of the members
  std::vector<Report> dead_endpoints;  // that do not respond, and are no member's client URL
  bool has_lasting_rivals = false;     // rival_leaders() has stayed the same for kRivalSeconds
};

// Files each report under the member whose ID it has, whichever URL it came from. Sorts the members by name.
void add_reports(const std::vector<Report>& reports, Cluster* cluster);

// Adds one of the `errors` of a Status response.
void add_status_error(std::string_view text, Report* report);

// The leader of the latest term that has one, or 0.
uint64_t leader_of(const Cluster& cluster);
// The IDs and terms of the members that claim to lead, if there are several. That is normal for a moment,
// until a deposed leader notices.
std::map<uint64_t, uint64_t> rival_leaders(const Cluster& cluster);
inline constexpr int kRivalSeconds = 3;
// The entries that some member has committed and `report`'s member has not applied.
uint64_t lag_of(const Cluster& cluster, const Report& report);
// As the member that has applied the most reports it. Null if the cluster never was a standby.
const StandbyReport* standby_of(const Cluster& cluster);
// The alarms that any member knows of.
std::set<Alarm> alarms_of(const Cluster& cluster);
// "0.3.0" for Quorate, "etcd 3.7.1", or "API 3.7.1" if it may be either.
std::string version_of(const Report& report);
// Report::plugins; empty without a report.
std::map<std::string, std::string> plugins_of(const Member& member);
std::optional<Expiry> earliest_of(const std::vector<Expiry>& expiries);
int percent_of_quota(const Report& report);  // REQUIRES: it has a quota

// `text` itself, or quoted if it has characters that a terminal would not show as they are.
std::string printable(std::string_view text);
// How the output calls a member: by its name, else its endpoint or ID. Printable.
std::string label_of(const Member& member);
// "2027-01-31" and "2027-01-31T12:00:00Z".
std::string format_date(int64_t unix_s);

}  // namespace quorate::ctl::status
