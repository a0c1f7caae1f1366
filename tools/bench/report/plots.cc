#include "report/plots.h"

#include "report/warnings.h"

namespace quorate::bench {
namespace {

// One figure of all workloads.
struct Overview {
  const char *id, *figure, *title, *quantity, *unit;
  bool prefers_ratios = false;
};

constexpr Overview kOverviews[] = {
    {"throughput", "ops_per_s", "Throughput (more is better)", "Throughput", "ops/s", true},
    {"cpu", "server_cpu_us", "CPU time per operation (less is better)", "CPU time", "µs/op", true},
    {"p50", "p50_ms", "Median latency", "Latency p50", "ms"},
    {"p99", "p99_ms", "99th percentile of latency", "Latency p99", "ms"},
    {"memory", "memory_mib", "Memory", "Anonymous memory", "MiB"},
    {"disk", "disk_mib", "Disk", "Disk space", "MiB"},
    {"engine-disk", "engine_disk_mib", "Disk without the WAL", "Disk space", "MiB"},
    {"lookups", "engine_lookups_percent", "Look-ups that reached the engine", "Share of look-ups", "%"},
    {"compaction", "compaction_s", "Compaction of the history", "Time", "s"},
    {"write", "write_amplification", "Write amplification", "Written", "bytes per byte put"},
    {"space", "space_amplification", "Space amplification", "Disk space", "bytes per live byte"},
    {"stall", "longest_stall_ms", "Longest stall", "Time", "ms"},
    {"restore", "restore_s", "Restore until the first read", "Time", "s"},
    {"restart", "restart_s", "Restart until the first read", "Time", "s"}};

constexpr const char* kThroughputLabel = "Throughput (ops/s)";

// Rounded, with commas between the thousands.
std::string grouped(double value) {
  std::string text = rounded(value);
  for (size_t at = std::min(text.find('.'), text.size()); at > 3; at -= 3) text.insert(at - 3, ",");
  return text;
}

class PlotList {
 public:
  explicit PlotList(const Comparison& comparison) : comparison_(comparison) {
    for (size_t i = 0; i < comparison.workloads.size(); ++i) rows_.push_back(comparison.rows(i));
  }

  void add_overview(const Overview& overview) {
    Plot& plot = add(Plot::kBars, overview.id, overview.title);
    plot.is_relative = overview.prefers_ratios && plot.servers.size() > 1;
    plot.value_label = format("%s (%s)", overview.quantity,
                              plot.is_relative ? ("ratio to " + plot.servers[0]).c_str() : overview.unit);
    if (plot.is_relative && comparison_.rounds > 1)
      plot.caption = format("Geometric means of %s rounds; whiskers span the ratios within each round.",
                            comparison_.rounds_text().c_str());
    std::set<size_t> workloads;
    for (size_t i = 0; i < rows_.size(); ++i) {
      const Row* row = find(i, overview.figure);
      if (row != nullptr || rows_[i].empty()) workloads.insert(i);  // a warning says why one is missing
      if (row != nullptr && row->is_comparable)
        add_bars(plot, comparison_.workloads[i].name, i, *row, overview.unit);
    }
    plot.warnings = warnings_about(comparison_, workloads, is_disk_space(overview.figure));
    explain_batches(plot, workloads);
  }

  void add_curve(const std::string& name, const std::string& quantile) {
    Plot& plot = add(Plot::kCurves, name + "-curve-" + quantile, name + ": latency against throughput");
    plot.value_label = "Latency " + quantile + " (ms)";
    plot.x_label = kThroughputLabel;
    std::set<size_t> workloads;
    for (size_t i = 0; i < rows_.size(); ++i) {
      if (comparison_.workloads[i].curve != name) continue;
      workloads.insert(i);
      const Row *rate = find(i, "ops_per_s"), *latency = find(i, quantile + "_ms");
      if (rate == nullptr || latency == nullptr) continue;
      const std::string& setting = comparison_.workloads[i].point;
      const std::string load = setting.ends_with("=0") ? "no limit" : setting.substr(setting.find('=') + 1);
      for (Plot::Series& series : plot.series) {
        const std::optional<Spread>&x = rate->values[series.server], &y = latency->values[series.server];
        if (x && y) series.points.push_back({x->center, *y, setting, load});
      }
    }
    const bool sweeps_clients = comparison_.workloads[*workloads.begin()].point.starts_with("clients");
    plot.caption += format(" Beside each point: %s.",
                           sweeps_clients ? "the number of clients" : "the offered requests/s");
    plot.warnings = warnings_about(comparison_, workloads, false);
  }

  void add_kinds(size_t workload) {
    constexpr std::string_view kStart = "p99_ms.";
    Plot& plot = add_of(workload, Plot::kBars, "-operations", ": latency by operation");
    plot.value_label = "Latency p99 (ms)";
    for (const Row& row : rows_[workload])
      if (row.id.starts_with(kStart)) add_bars(plot, row.id.substr(kStart.size()), workload, row, "ms");
    explain_batches(plot, {workload});
  }

  // One line for each round. The last interval is incomplete and left out.
  void add_timeline(size_t workload, bool shows_rate) {
    constexpr double kSeconds = Result::kInterval / 1e9;
    Plot& plot = add_of(workload, Plot::kTimelines, shows_rate ? "-rate" : "-stalls",
                        shows_rate ? ": throughput over time" : ": slowest operation over time");
    plot.value_label = shows_rate ? kThroughputLabel : "Highest latency (ms)";
    plot.x_label = "Time (s)";
    plot.caption = "Intervals of 100 ms.";
    if (comparison_.rounds > 1) plot.caption += " Rounds after the first have thin lines.";
    explain_batches(plot, {workload});
    plot.series.clear();
    for (const Sample& sample : comparison_.samples) {
      if (sample.workload != workload || !sample.error.empty() || sample.timeline.size() < 3) continue;
      Plot::Series& series = plot.series.emplace_back(Plot::Series{sample.server, {}, sample.round != 0});
      for (size_t i = 0; i + 1 < sample.timeline.size(); ++i) {
        const Result::Interval& part = sample.timeline[i];
        const double y = shows_rate ? part.operations / kSeconds : part.max_latency / 1e6;
        const double end = (i + 1) * kSeconds;
        if (shows_rate || part.operations != 0)
          series.points.push_back({end, {y, y, y}, format("%.1f s", end)});
      }
    }
  }

  std::vector<Plot> take() {
    std::erase_if(plots_, [](const Plot& plot) {
      return std::ranges::all_of(plot.series,
                                 [](const Plot::Series& series) { return series.points.empty(); });
    });
    return std::move(plots_);
  }

 private:
  Plot& add(Plot::Kind kind, const std::string& id, const std::string& title) {
    Plot& plot = plots_.emplace_back(Plot{kind, id, title});
    plot.caption = comparison_.rounds == 1 ? "One round."
                                           : format("Medians of %s rounds; whiskers span the rounds.",
                                                    comparison_.rounds_text().c_str());
    for (const Server& server : comparison_.servers) {
      plot.series.push_back({plot.servers.size()});
      plot.servers.push_back(server.name);
    }
    return plot;
  }
  Plot& add_of(size_t workload, Plot::Kind kind, const char* id, const char* title) {
    const std::string& name = comparison_.workloads[workload].name;
    Plot& plot = add(kind, name + id, name + title);
    plot.workload = static_cast<int>(workload);
    plot.warnings = warnings_about(comparison_, {workload}, false);
    return plot;
  }
  // The batch size decides how engines rank.
  void explain_batches(Plot& plot, const std::set<size_t>& workloads) const {
    double puts = 0;
    for (const size_t workload : workloads)
      if (const Row* row = find(workload, "batch_puts"))
        for (const std::optional<Spread>& spread : row->values) puts = spread ? spread->center : puts;
    if (puts > 0) plot.caption += format(" Puts are written and timed in batches of %.0f.", puts);
  }
  // Of the rounds that the server's ratio has, so that the figure and the ratio of a label agree.
  double geometric_mean(size_t workload, size_t server, const std::string& id) const {
    std::map<size_t, double> baseline, own;  // by round
    for (const Sample& sample : comparison_.samples) {
      const auto figure = std::ranges::find(sample.figures, id, &Figure::id);
      if (sample.workload != workload || figure == sample.figures.end()) continue;
      if (sample.server == 0) baseline[sample.round] = figure->value;
      if (sample.server == server) own[sample.round] = figure->value;
    }
    std::erase_if(own, [&](const auto& run) { return baseline[run.first] <= 0; });
    double sum = 0;
    for (const auto& [round, value] : own) sum += std::log(value);
    return own.empty() ? 0 : std::exp(sum / static_cast<double>(own.size()));
  }
  void add_bars(Plot& plot, const std::string& group, size_t workload, const Row& row,
                const char* unit) const {
    for (Plot::Series& series : plot.series) {
      const std::optional<Spread>& value = row.values[series.server];
      const std::optional<Spread> ratio = series.server == 0 ? Spread{1, 1, 1} : row.ratios[series.server];
      const std::optional<Spread>& shown = plot.is_relative ? ratio : value;
      if (!value || !shown || !std::isfinite(shown->max)) continue;
      std::string label =
          grouped(plot.is_relative ? geometric_mean(workload, series.server, row.id) : value->center);
      if (plot.is_relative)
        label = format("%s× (%s %s)", rounded(shown->center).c_str(), label.c_str(), unit);
      series.points.push_back({static_cast<double>(plot.groups.size()), *shown, group, label});
    }
    plot.groups.push_back(group);
  }
  const Row* find(size_t workload, const std::string& id) const {
    const auto row = std::ranges::find(rows_[workload], id, &Row::id);
    return row == rows_[workload].end() ? nullptr : &*row;
  }

  const Comparison& comparison_;
  std::vector<std::vector<Row>> rows_;
  std::vector<Plot> plots_;
};

}  // namespace

std::vector<Plot> plots_of(const Comparison& comparison) {
  PlotList list(comparison);
  std::set<std::string> curves = {""};
  for (const NamedWorkload& workload : comparison.workloads) {
    if (!curves.insert(workload.curve).second) continue;
    for (const char* quantile : {"p50", "p99"}) list.add_curve(workload.curve, quantile);
  }
  for (const Overview& overview : kOverviews) list.add_overview(overview);
  for (size_t i = 0; i < comparison.workloads.size(); ++i) {
    list.add_timeline(i, true);
    list.add_timeline(i, false);
    list.add_kinds(i);
  }
  return list.take();
}

}  // namespace quorate::bench
