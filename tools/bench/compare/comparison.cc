#include "compare/comparison.h"

#include "base/strings.h"
#include "compare/ranking.h"
#include "libs/command_line/columns.h"
#include "report/warnings.h"

namespace quorate::bench {
namespace {

std::optional<Spread> spread_of(std::vector<double> values) {
  if (values.empty()) return {};
  std::sort(values.begin(), values.end());
  return Spread{(values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2, values.front(),
                values.back()};
}

// With the geometric mean, swapping the baseline inverts the ratio. Only positive ratios have one.
std::optional<Spread> spread_of_ratios(const std::vector<double>& ratios) {
  std::optional<Spread> spread = spread_of(ratios);
  if (!spread || spread->min <= 0) return spread;
  double sum = 0;
  for (const double ratio : ratios) sum += std::log(ratio);
  spread->center = std::clamp(std::exp(sum / static_cast<double>(ratios.size())), spread->min, spread->max);
  return spread;
}

std::string with_range(const std::optional<Spread>& spread, const char* unit) {
  if (!spread) return "-";
  std::string text = rounded(spread->center) + unit;
  if (spread->min != spread->max)
    text += format(" (%s-%s)", rounded(spread->min).c_str(), rounded(spread->max).c_str());
  return text;
}

std::string aligned(const Table& table) {
  return "  " + join(command_line::align_columns(table), "\n  ") + "\n";
}

// Quoted, and never a formula for a spreadsheet.
std::string csv_text(std::string_view text) {
  std::string out = text.find_first_of("=+-@\t\r") == 0 ? "\"'" : "\"";
  for (const char c : text) out.append(c == '"' ? 2 : 1, c);
  return out + '"';
}

std::vector<std::string> concatenated(std::vector<std::string> first,
                                      const std::vector<std::string>& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

}  // namespace

std::string rounded(double value) {
  if (value == 0) return "0";
  return format("%.*f", std::clamp(2 - static_cast<int>(std::floor(std::log10(std::abs(value)))), 0, 5),
                value);
}

bool is_disk_space(std::string_view figure_id) {
  return figure_id == "disk_mib" || figure_id == "engine_disk_mib" || figure_id == "space_amplification";
}

std::vector<std::string> NamedWorkload::all_warnings() const { return concatenated(warnings, disk_warnings); }

std::vector<std::string> Comparison::warnings_and_differences() const {
  return concatenated(warnings, differences);
}

void Comparison::check_engine_reads() {
  constexpr double kEnoughPercent = 10, kMaxGapPercent = 10;
  for (size_t workload = 0; workload < workloads.size(); ++workload) {
    std::vector<double> shares;
    for (const Row& row : rows(workload))
      for (const std::optional<Spread>& spread : row.values)
        if (row.id == "engine_lookups_percent" && spread) shares.push_back(spread->center);
    if (shares.empty()) continue;
    const auto [least, most] = std::ranges::minmax(shares);
    if (least < kEnoughPercent)
      workloads[workload].warnings.push_back(
          format("%.0f %% of the look-ups reached the engine, so these reads do not measure it; they need "
                 "--no-cache, and enough data (--scale)",
                 least));
    else if (most - least > kMaxGapPercent)
      workloads[workload].warnings.push_back(
          format("from %.0f to %.0f %% of the look-ups reached the engines, so they did unequal work; even "
                 "with --no-cache, recent writes are read from memory, so raise --scale",
                 least, most));
  }
}

void Comparison::check_data_sizes() {
  constexpr double kEnoughMib = 256;  // twice what etcd preallocates for its log
  for (size_t workload = 0; workload < workloads.size(); ++workload) {
    double least = kEnoughMib;
    for (const Row& row : rows(workload))
      for (const std::optional<Spread>& spread : row.values)
        if (row.id == "live_mib" && spread) least = std::min(least, spread->min);
    if (least >= kEnoughMib) continue;
    const bool omitted = least < 1;
    const bool has_fixed_size = !user_data.snapshot.empty();
    workloads[workload].disk_warnings.push_back(format(
        "%s MiB of data is too little to judge disk use beside preallocated logs%s; %s",
        rounded(least).c_str(), omitted ? ", so space amplification is left out" : "",
        has_fixed_size ? "see the disk without the WAL" : "raise --scale or --duration to reach 256 MiB"));
    for (Sample& sample : samples)
      if (omitted && sample.workload == workload)
        std::erase_if(sample.figures,
                      [](const Figure& figure) { return figure.id == "space_amplification"; });
  }
}

void Comparison::check_equal_work() {
  for (size_t workload = 0; workload < workloads.size() && servers.size() > 1; ++workload) {
    uint64_t least = UINT64_MAX, most = 0;
    for (const Sample& sample : samples) {
      if (sample.workload != workload || !sample.error.empty()) continue;
      least = std::min(least, sample.put_bytes);
      most = std::max(most, sample.put_bytes);
    }
    if (most - most / 20 <= least) continue;
    workloads[workload].has_equal_work = false;
    workloads[workload].disk_warnings.push_back(format(
        "the runs put from %s to %s MiB, so disk space has no ratios; for those, use %s",
        rounded(least / 1048576.0).c_str(), rounded(most / 1048576.0).c_str(),
        user_data.snapshot.empty() ? "--relative-rate, or a workload with a fixed total" : "snapshot-space"));
  }
}

std::string Comparison::options_of(size_t server) const {
  std::string text;
  for (const Sample& sample : samples) {
    if (sample.server != server || !text.empty()) continue;
    for (const std::string& option : sample.options)
      text.append(text.empty() ? "" : " ").append(printable(option));
  }
  return text;
}

std::vector<size_t> Comparison::finished_rounds(size_t workload) const {
  std::vector<size_t> counts(servers.size());
  for (const Sample& sample : samples)
    if (sample.workload == workload && sample.error.empty()) ++counts[sample.server];
  return counts;
}

std::string Comparison::rounds_text() const {
  size_t least = rounds, most = 0;
  for (size_t workload = 0; workload < workloads.size(); ++workload) {
    for (const size_t count : finished_rounds(workload)) {
      least = std::min(least, count);
      most = std::max(most, count);
    }
  }
  if (least == rounds) return std::to_string(rounds);
  return least == most ? format("%zu of %zu", least, rounds)
                       : format("%zu to %zu of %zu", least, most, rounds);
}

std::vector<Row> Comparison::rows(size_t workload) const {
  std::vector<Row> rows;
  std::map<std::string, std::vector<std::map<size_t, double>>> values;  // by figure, server and round
  for (const Sample& sample : samples) {
    if (sample.workload != workload) continue;
    for (const Figure& figure : sample.figures) {
      const auto [entry, added] = values.try_emplace(figure.id, servers.size());
      if (added) rows.push_back({figure.id, figure.label, {}, {}});
      entry->second[sample.server][sample.round] = figure.value;
    }
  }
  for (Row& row : rows) {
    row.is_comparable = workloads[workload].has_equal_work || !is_disk_space(row.id);
    const std::map<size_t, double>& baseline = values[row.id][0];
    for (const std::map<size_t, double>& by_round : values[row.id]) {
      std::vector<double> own, ratios;
      for (const auto& [round, value] : by_round) {
        own.push_back(value);
        const auto base = baseline.find(round);
        if (&by_round != &baseline && base != baseline.end() && base->second > 0)
          ratios.push_back(value / base->second);
      }
      row.values.push_back(spread_of(own));
      row.ratios.push_back(row.is_comparable ? spread_of_ratios(ratios) : std::nullopt);
    }
  }
  return rows;
}

Table Comparison::table(size_t workload) const {
  Table table = {{""}};
  for (size_t server = 0; server < servers.size(); ++server) {
    table[0].push_back(servers[server].name);
    if (server > 0) table[0].emplace_back("ratio");
  }
  if (const std::vector<size_t> counts = finished_rounds(workload);
      *std::min_element(counts.begin(), counts.end()) < rounds) {
    std::vector<std::string>& cells = table.emplace_back(1, "Finished rounds");
    for (size_t server = 0; server < servers.size(); ++server) {
      cells.push_back(std::to_string(counts[server]));
      if (server > 0) cells.emplace_back("-");
    }
  }
  for (const Row& row : rows(workload)) {
    std::vector<std::string>& cells = table.emplace_back(1, row.label);
    for (size_t server = 0; server < servers.size(); ++server) {
      cells.push_back(with_range(row.values[server], ""));
      if (server > 0) cells.push_back(with_range(row.ratios[server], "x"));
    }
  }
  return table;
}

Table Comparison::profile_table() const {
  Table table(1, std::vector<std::string>{"The snapshot", ""});
  for (const Figure& figure : user_data.profile) table.push_back({figure.label, rounded(figure.value)});
  return table;
}

std::string Comparison::text() const {
  std::string out;
  if (const Ranking ranking = ranking_of(*this); !ranking.table.empty()) {
    out = "Ranking\n" + aligned(ranking.table);
    for (const std::string& line : wrapped(ranking.legend, 100)) out += format("  %s\n", line.c_str());
    out += '\n';
  }
  out += format("Median (lowest-highest) of %s round(s), %s. Ratios are to %s, as geometric means.\n",
                rounds_text().c_str(), members == 0 ? "no server" : format("%zu member(s)", members).c_str(),
                servers[0].name.c_str());
  std::map<size_t, std::string> engines;
  for (const Sample& sample : samples)
    if (!sample.engine.empty()) engines[sample.server] = printable(sample.engine);
  for (const auto& [server, engine] : engines) {
    out += format("%s: %s\n", servers[server].name.c_str(), engine.c_str());
    if (const std::string options = options_of(server); !options.empty())
      out += format("  %s\n", options.c_str());
  }
  for (const std::string& warning : warnings) out += format("warning: %s\n", warning.c_str());
  if (!user_data.profile.empty()) out += "\n" + aligned(profile_table());
  for (size_t workload = 0; workload < workloads.size(); ++workload) {
    out += format("\n%s: %s\n", workloads[workload].name.c_str(), workloads[workload].description.c_str());
    out += aligned(table(workload));
    for (const std::string& warning : workloads[workload].all_warnings())
      out += format("  warning: %s\n", warning.c_str());
    for (const Sample& sample : samples) {
      if (sample.workload != workload) continue;
      const std::string where =
          format("%s, round %zu", servers[sample.server].name.c_str(), sample.round + 1);
      for (const std::string& warning : sample.warnings)
        out += format("  warning: %s: %s\n", where.c_str(), warning.c_str());
      if (!sample.error.empty()) out += format("  ERROR: %s: %s\n", where.c_str(), sample.error.c_str());
    }
  }
  return out;
}

std::string Comparison::timeline_csv() const {
  std::string out = "workload,server,round,start_s,operations,mean_latency_ms,max_latency_ms\n";
  for (const Sample& sample : samples) {
    for (size_t i = 0; i < sample.timeline.size(); ++i) {
      const Result::Interval& part = sample.timeline[i];
      out += format("%s,%s,%zu,%.1f,%lu,", csv_text(workloads[sample.workload].name).c_str(),
                    csv_text(servers[sample.server].name).c_str(), sample.round + 1,
                    to_seconds(i * Result::kInterval), part.operations);
      out += part.operations == 0
                 ? ",\n"
                 : format("%g,%g\n", part.total_latency / 1e6 / part.operations, part.max_latency / 1e6);
    }
  }
  return out;
}

std::string Comparison::csv() const {
  std::string out = "workload,server,round,figure,value,error\n";
  for (const Sample& sample : samples) {
    const std::string run = format("%s,%s,%zu", csv_text(workloads[sample.workload].name).c_str(),
                                   csv_text(servers[sample.server].name).c_str(), sample.round + 1);
    for (const Figure& figure : sample.figures)
      out += format("%s,%s,%.10g,\n", run.c_str(), figure.id.c_str(), figure.value);
    if (!sample.error.empty())
      out += format("%s,failed,1,%s\n", run.c_str(), csv_text(printable(sample.error)).c_str());
  }
  return out;
}

}  // namespace quorate::bench
