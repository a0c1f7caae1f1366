#include "tools/ctl/bundle/activity.h"

#include "tools/ctl/status/metrics.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::bundle {
namespace {

using Sums = std::map<std::string, double, std::less<>>;

struct Figures {
  Sums by_metric;     // over all labels
  Sums failed_calls;  // by method and code
};

Figures figures_of(const Scrape& scrape) {
  Figures figures;
  for (const std::string& line : split(scrape.page, '\n')) {
    std::optional<status::Sample> sample = status::parse_sample(line);
    if (!sample) continue;
    auto& labels = sample->labels;
    figures.by_metric[std::string(sample->name)] += sample->exact;
    if (sample->name == "grpc_server_handled_total" && labels["grpc_code"] != "OK")
      figures.failed_calls[labels["grpc_method"] + " with " + labels["grpc_code"]] += sample->exact;
  }
  return figures;
}

enum class Form { kCount, kBytes, kTime, kGrowth, kPerSecond, kPercent, kMeanMs };

struct Line {
  const char* title;
  const char* metric;
  Form form;
};

constexpr char kStartTime[] = "process_start_time_seconds";
constexpr Line kLines[] = {
    {"Started", kStartTime, Form::kTime},
    {"Term", "quorate_raft_term", Form::kCount},
    {"Leader changes since the start", "etcd_server_leader_changes_seen_total", Form::kCount},
    {"Leader changes in the interval", "etcd_server_leader_changes_seen_total", Form::kGrowth},
    {"Late heartbeats since the start", "etcd_server_heartbeat_send_failures_total", Form::kCount},
    {"Connected peers", "etcd_network_active_peers", Form::kCount},
    {"Mean round trip to peers, ms", "etcd_network_peer_round_trip_time_seconds", Form::kMeanMs},
    {"Mean WAL sync, ms", "etcd_disk_wal_fsync_duration_seconds", Form::kMeanMs},
    {"Calls per second", "grpc_server_started_total", Form::kPerSecond},
    {"Entries applied per second", "etcd_server_proposals_applied_total", Form::kPerSecond},
    {"Pending proposals", "etcd_server_proposals_pending", Form::kCount},
    {"CPU of the event loop, %", "quorate_event_loop_cpu_seconds_total", Form::kPercent},
    {"Resident memory", "process_resident_memory_bytes", Form::kBytes},
    {"Client connections", "quorate_client_connections", Form::kCount},
    {"Watchers", "etcd_debugging_mvcc_watcher_total", Form::kCount},
    {"Leases", "quorate_leases", Form::kCount},
    {"Keys", "etcd_debugging_mvcc_keys_total", Form::kCount},
    {"Revision", "etcd_debugging_mvcc_current_revision", Form::kCount},
    {"Compacted revision", "etcd_debugging_mvcc_compact_revision", Form::kCount}};

std::optional<double> find(const Sums& sums, std::string_view name) {
  const auto at = sums.find(name);
  return at == sums.end() ? std::nullopt : std::optional(at->second);
}

// One member's two scrapes, either of which may have failed.
class Activity {
 public:
  Activity(const Scrape& start, const Scrape& end)
      : start_(figures_of(start)),
        end_(figures_of(end)),
        seconds_(std::chrono::duration<double>(end.time - start.time).count()),
        // A restart resets the counters.
        has_rates_(!start.page.empty() && !end.page.empty() && seconds_ > 0 &&
                   find(start_.by_metric, kStartTime) == find(end_.by_metric, kStartTime)) {}

  std::string cell(const Line& line) const {
    const std::string metric = line.metric;
    if (line.form == Form::kMeanMs) {
      const double count = growth(metric + "_count").value_or(0);
      return count > 0 ? format_fixed(1000 * growth(metric + "_sum").value_or(0) / count, 1) : "-";
    }
    if (line.form == Form::kGrowth) {
      const std::optional<double> grown = growth(metric);
      return grown ? format_fixed(*grown, 0) : "-";
    }
    if (line.form == Form::kPerSecond || line.form == Form::kPercent) {
      const std::optional<double> grown = growth(metric);
      return grown ? format_fixed(*grown / seconds_ * (line.form == Form::kPercent ? 100 : 1), 1) : "-";
    }
    const std::optional<double> value = find((end_.by_metric.empty() ? start_ : end_).by_metric, metric);
    if (!value || *value < 0 || *value >= 0x1p63) return "-";
    if (line.form == Form::kTime) return utc_time(static_cast<int64_t>(*value));
    return line.form == Form::kBytes ? format_bytes(static_cast<uint64_t>(*value)) : format_fixed(*value, 0);
  }

  std::vector<std::string> failed_calls() const {
    std::vector<std::string> texts;
    for (const auto& [kind, count] : end_.failed_calls) {
      const double grown = count - find(start_.failed_calls, kind).value_or(0);
      if (has_rates_ && grown > 0) texts.push_back(format_fixed(grown, 0) + " " + status::printable(kind));
    }
    return texts;
  }

 private:
  std::optional<double> growth(const std::string& metric) const {
    const std::optional<double> last = find(end_.by_metric, metric);
    if (!has_rates_ || !last) return std::nullopt;
    return *last - find(start_.by_metric, metric).value_or(0);
  }

  Figures start_, end_;
  double seconds_;
  bool has_rates_;
};

}  // namespace

std::string describe_activity(const Facts& facts) {
  if (!facts.cluster) return "";
  Row headings = {""};
  std::vector<Row> rows;
  for (const Line& line : kLines) rows.push_back({line.title});
  std::string notes;
  for (const status::Member& member : facts.cluster->members) {
    if (!facts.start.contains(member.id)) continue;
    const Scrape &start = facts.start.at(member.id), &end = facts.end.at(member.id);
    if (start.page.empty() && end.page.empty()) continue;
    const Activity activity(start, end);
    const std::string label = status::label_of(member);
    headings.push_back(label);
    for (size_t i = 0; i < rows.size(); ++i) rows[i].push_back(activity.cell(kLines[i]));
    if (start.is_proxied)
      notes += join({"The metrics of ", label, " came over its peer port, so it is running.\n"}, "");
    if (const std::vector<std::string> failed = activity.failed_calls(); !failed.empty())
      notes += join({"Failed calls on ", label, ": ", join(failed, ", "), ".\n"}, "");
  }
  return headings.size() == 1 ? "" : format_table(headings, rows) + notes;
}

}  // namespace quorate::ctl::bundle
