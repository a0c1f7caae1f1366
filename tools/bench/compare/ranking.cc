#include "compare/ranking.h"

#include <numeric>

namespace quorate::bench {
namespace {

struct Criterion {
  const char *figure, *title;
  bool is_more_better;
};
constexpr Criterion kCriteria[] = {{"ops_per_s", "Throughput", true},
                                   {"server_cpu_us", "CPU time", false},
                                   {"compaction_s", "Compaction time", false}};

double mean_of(const std::vector<double>& values) {
  return std::accumulate(values.begin(), values.end(), 0.0) / static_cast<double>(values.size());
}

// One server's figure as a logarithm for each round, so that a difference stands for a ratio.
struct Entrant {
  size_t server;
  std::vector<double> logarithms;
};

// The machine's speed drifts, so only the rounds that all entrants have finished count.
std::vector<Entrant> entrants_of(const Comparison& comparison, size_t workload, std::string_view id) {
  std::map<size_t, std::map<size_t, double>> values;  // by server and round
  for (const Sample& sample : comparison.samples)
    for (const Figure& figure : sample.figures)
      if (sample.workload == workload && figure.id == id && figure.value > 0)
        values[sample.server][sample.round] = figure.value;
  std::vector<Entrant> entrants;
  for (const auto& [server, by_round] : values) {
    Entrant entrant{server, {}};
    for (const auto& run : by_round)
      if (std::ranges::all_of(values, [&](const auto& other) { return other.second.contains(run.first); }))
        entrant.logarithms.push_back(std::log(run.second));
    if (!entrant.logarithms.empty()) entrants.push_back(entrant);
  }
  return entrants;
}

// The two-sided 95 % quantile of Student's t. Beyond the table, the series is right to three digits.
double critical_t(size_t degrees) {
  constexpr double kTable[] = {12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262};
  const auto n = static_cast<double>(degrees);
  return degrees <= std::size(kTable) ? kTable[degrees - 1] : 1.96 + 2.373 / n + 3.0 / (n * n);
}

// A paired t-test. That all rounds agree is too weak: with three, equal servers do so one time in four.
const char* verdict_on_gap(const Entrant& a, const Entrant& b) {
  const size_t rounds = a.logarithms.size();
  if (rounds < 2) return "untested";
  const double gap = mean_of(a.logarithms) - mean_of(b.logarithms);
  double squares = 0;
  for (size_t i = 0; i < rounds; ++i) squares += std::pow(a.logarithms[i] - b.logarithms[i] - gap, 2);
  const double standard_error = std::sqrt(squares / static_cast<double>(rounds * (rounds - 1)));
  return std::abs(gap) > critical_t(rounds - 1) * standard_error ? "clear" : "noise";
}

std::vector<std::string> places_of(const Comparison& comparison, size_t workload, const Criterion& by) {
  std::vector<Entrant> entrants = entrants_of(comparison, workload, by.figure);
  std::ranges::stable_sort(entrants, {}, [&](const Entrant& entrant) {
    return mean_of(entrant.logarithms) * (by.is_more_better ? -1 : 1);
  });
  std::vector<std::string> places;
  for (size_t i = 0; i < entrants.size(); ++i) {
    std::string& place = places.emplace_back(comparison.servers[entrants[i].server].name);
    if (i == 0) continue;
    const double ratio = std::exp(mean_of(entrants[i].logarithms) - mean_of(entrants[0].logarithms));
    place += format(" %sx (%s)", rounded(ratio).c_str(), verdict_on_gap(entrants[i - 1], entrants[i]));
  }
  return places;
}

}  // namespace

Ranking ranking_of(const Comparison& comparison) {
  Table table(1, std::vector<std::string>{"Figure", "Workload"});
  for (size_t place = 1; place <= comparison.servers.size(); ++place)
    table[0].push_back(format("Rank %zu", place));
  bool has_warnings = false;
  for (const Criterion& criterion : kCriteria) {
    for (size_t i = 0; i < comparison.workloads.size(); ++i) {
      std::vector<std::string> cells = places_of(comparison, i, criterion);
      if (cells.size() < 2) continue;
      const NamedWorkload& workload = comparison.workloads[i];
      const bool is_doubtful =
          !workload.warnings.empty() || std::ranges::any_of(comparison.samples, [&](const Sample& sample) {
            return sample.workload == i && !(sample.warnings.empty() && sample.error.empty());
          });
      has_warnings = has_warnings || is_doubtful;
      cells.insert(cells.begin(), {criterion.title, workload.name + (is_doubtful ? " (!)" : "")});
      cells.resize(table[0].size(), "-");
      table.push_back(cells);
    }
  }
  if (table.size() == 1) return {};
  std::string legend = "The best comes first, and ratios are to it. ";
  legend +=
      comparison.rounds < 2
          ? "One round cannot tell a gap from noise; raise --rounds."
          : "A server's gap to the one before it is \"clear\" if it exceeds the noise between the rounds "
            "(paired t-test, 95 %). More rounds resolve smaller gaps.";
  if (has_warnings) legend += " A workload with (!) has warnings.";
  return {table, legend};
}

}  // namespace quorate::bench
