#include "report/plots.h"

namespace quorate::bench {
namespace {

using Spreads = std::vector<std::optional<Spread>>;  // by server

class PlotList {
 public:
  explicit PlotList(const Comparison& comparison) : comparison_(comparison) {
    for (size_t i = 0; i < comparison.workloads.size(); ++i) rows_.push_back(comparison.rows(i));
  }

  void add_overview(const char* id, const char* figure, const std::string& title, bool is_relative = false) {
    Plot& plot = add(Plot::kBars, id, title);
    for (size_t i = 0; i < rows_.size(); ++i) {
      const Row* row = find(i, figure);
      if (row == nullptr || !row->is_comparable) continue;
      Spreads spreads = is_relative ? row->ratios : row->values;
      if (is_relative && row->values[0]) spreads[0] = {1, 1, 1};
      add_bars(plot, comparison_.workloads[i].name, spreads);
    }
  }

  void add_curve(const std::string& name, const std::string& quantile) {
    Plot& plot = add(Plot::kCurves, name + "-curve-" + quantile, name + ": latency " + quantile + ", ms");
    plot.x_label = "operations per second";
    for (size_t i = 0; i < rows_.size(); ++i) {
      const Row *rate = find(i, "ops_per_s"), *latency = find(i, quantile + "_ms");
      if (comparison_.workloads[i].curve != name || rate == nullptr || latency == nullptr) continue;
      for (Plot::Series& series : plot.series) {
        const std::optional<Spread>&x = rate->values[series.server], &y = latency->values[series.server];
        if (x && y) series.points.push_back({x->median, *y, comparison_.workloads[i].point});
      }
    }
  }

  void add_kinds(size_t workload) {
    constexpr std::string_view kStart = "p99_ms.";
    Plot& plot = add_of(workload, Plot::kBars, "-operations", ": latency p99 by operation, ms");
    for (const Row& row : rows_[workload])
      if (row.id.starts_with(kStart)) add_bars(plot, row.id.substr(kStart.size()), row.values);
  }

  // One line for each round. The last interval is incomplete and left out.
  void add_timeline(size_t workload, bool shows_rate) {
    constexpr double kSeconds = Result::kInterval / 1e9;
    Plot& plot = add_of(
        workload, Plot::kTimelines, shows_rate ? "-rate" : "-stalls",
        shows_rate ? ": operations per second over time" : ": slowest operation of each 100 ms, in ms");
    plot.x_label = comparison_.rounds > 1 ? "seconds; later rounds are faint" : "seconds";
    plot.series.clear();
    for (const Sample& sample : comparison_.samples) {
      if (sample.workload != workload || !sample.error.empty() || sample.timeline.size() < 3) continue;
      Plot::Series& series = plot.series.emplace_back(Plot::Series{sample.server, {}, sample.round != 0});
      for (size_t i = 0; i + 1 < sample.timeline.size(); ++i) {
        const Result::Interval& part = sample.timeline[i];
        const double y = shows_rate ? part.operations / kSeconds : part.max_latency / 1e6;
        if (shows_rate || part.operations != 0) series.points.push_back({(i + 1) * kSeconds, {y, y, y}, {}});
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
    return plot;
  }
  static void add_bars(Plot& plot, const std::string& group, const Spreads& spreads) {
    for (Plot::Series& series : plot.series) {
      if (const auto& spread = spreads[series.server]; spread && std::isfinite(spread->max))
        series.points.push_back({static_cast<double>(plot.groups.size()), *spread, group});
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
  const bool is_relative = comparison.servers.size() > 1;
  const std::string to = is_relative ? ", relative to " + comparison.servers[0].name : "";
  list.add_overview("throughput", "ops_per_s", "Operations per second" + to + " (more is better)",
                    is_relative);
  list.add_overview("cpu", "server_cpu_us",
                    "CPU time per operation" + (is_relative ? to : ", us") + " (less is better)",
                    is_relative);
  list.add_overview("p50", "p50_ms", "Median latency, ms");
  list.add_overview("p99", "p99_ms", "99th percentile of latency, ms");
  list.add_overview("memory", "memory_mib", "Memory, MiB");
  list.add_overview("disk", "disk_mib", "Disk, MiB");
  list.add_overview("engine-disk", "engine_disk_mib", "Disk without the WAL, MiB");
  list.add_overview("lookups", "engine_lookups_percent", "Look-ups that reached the engine, %");
  list.add_overview("compaction", "compaction_s", "Compaction of the history, s");
  list.add_overview("write", "write_amplification", "Write amplification: bytes written per byte put");
  list.add_overview("space", "space_amplification", "Space amplification: bytes on disk per live byte");
  list.add_overview("stall", "longest_stall_ms", "Longest stall, ms");
  list.add_overview("restore", "restore_s", "Restore until the first read, s");
  list.add_overview("restart", "restart_s", "Restart until the first read, s");
  for (size_t i = 0; i < comparison.workloads.size(); ++i) {
    list.add_timeline(i, true);
    list.add_timeline(i, false);
    list.add_kinds(i);
  }
  return list.take();
}

}  // namespace quorate::bench
