// The arithmetic and the escaping of quorate-bench's results.
#include <gtest/gtest.h>

#include <numeric>

#include "compare/comparison.h"
#include "compare/disk.h"
#include "compare/machine.h"
#include "compare/ranking.h"
#include "growth/growth.h"
#include "json_output.h"
#include "report/drawing.h"
#include "report/plots.h"
#include "report/tables.h"
#include "result.h"
#include "workloads/data.h"
#include "workloads/watchers.h"
#include "workloads/ycsb.h"

namespace quorate::bench {
namespace {

TEST(Growth, MarksOnlyWhatOutgrowsTheJob) {
  const StepCost small{"list", 1000, kSecond, 100, 100, 50 * kMillisecond};
  EXPECT_EQ(marks_of(small, {"list", 10'000, 12 * kSecond, 1000, 1000, 120 * kMillisecond}), "");
  EXPECT_EQ(marks_of(small, {"list", 10'000, 20 * kSecond, 1100, 1100, 500 * kMillisecond}),
            "CPU, memory, disk, stall");
  EXPECT_EQ(marks_of({"idle", 5, kMillisecond, 1, 1, 0}, {"idle", 5, 9 * kMillisecond, 1, 1, 0}), "");
}

Comparison two_servers(const std::string& name) {
  Comparison comparison;
  comparison.servers = {{"base"}, {name}};
  comparison.workloads = {{"put", "Puts", "put"}};
  comparison.rounds = 4;
  const double rates[3][2] = {{100, 400}, {200, 300}, {400, 800}};
  for (size_t round = 0; round < 3; ++round)
    for (size_t server = 0; server < 2; ++server)
      comparison.samples.push_back({0, server, round, {{"ops_per_s", "Operations/s", rates[round][server]}}});
  return comparison;
}

TEST(Histogram, QuantilesAreWithinOnePercent) {
  Histogram histogram;
  for (uint64_t i = 1; i <= 100000; ++i) histogram.add(i * 1000);
  for (const double q : {0.1, 0.5, 0.99, 0.999}) EXPECT_NEAR(histogram.quantile(q), q * 1e8, q * 1e6);
  EXPECT_EQ(histogram.quantile(1), 1e8);
  EXPECT_EQ(histogram.min(), 1000);
  EXPECT_DOUBLE_EQ(histogram.mean(), 50000500);
  EXPECT_EQ(histogram.count_up_to(1e8), 100000u);
}

TEST(Comparison, RatiosAreTakenWithinARound) {
  const Comparison comparison = two_servers("other");
  const Row row = comparison.rows(0).at(0);
  EXPECT_EQ(row.values[0]->center, 200);
  EXPECT_FALSE(row.ratios[0]);
  EXPECT_EQ(row.ratios[1]->min, 1.5);
  EXPECT_DOUBLE_EQ(row.ratios[1]->center, std::cbrt(1.5 * 2 * 4));
  EXPECT_EQ(row.ratios[1]->median, 2);
  EXPECT_EQ(row.ratios[1]->max, 4);
  EXPECT_NE(comparison.text().find("200 (100-400)  400 (300-800)  2.29x (1.50-4.00)"), std::string::npos);
}

// `rounds` has a figure for each of the servers a, b, c and so on. 0 stands for a run that failed.
Comparison comparison_of(const std::vector<std::vector<double>>& rounds, const char* figure = "ops_per_s") {
  Comparison comparison;
  comparison.workloads = {{"put", "Puts", "put"}};
  comparison.rounds = rounds.size();
  for (size_t server = 0; server < rounds[0].size(); ++server) {
    comparison.servers.push_back({std::string(1, static_cast<char>('a' + server))});
    for (size_t round = 0; round < rounds.size(); ++round) {
      Sample& sample = comparison.samples.emplace_back(Sample{0, server, round});
      if (rounds[round][server] == 0)
        sample.error = "it crashed";
      else
        sample.figures = {{figure, "", rounds[round][server]}};
    }
  }
  return comparison;
}

TEST(Comparison, SwappingTheBaselineInvertsARatio) {
  EXPECT_NE(comparison_of({{100, 54}, {100, 202}}).text().find("1.04x (0.540-2.02)"), std::string::npos);
  EXPECT_NE(comparison_of({{54, 100}, {202, 100}}).text().find("0.957x (0.495-1.85)"), std::string::npos);
}

using Cells = std::vector<std::string>;

TEST(Ranking, TellsGapsFromNoise) {
  // The machine's speed doubles with each round. c beats a in all three, but by amounts that vary too much.
  const Comparison comparison = comparison_of({{100, 300, 101}, {200, 610, 260}, {400, 1190, 410}});
  EXPECT_EQ(ranking_of(comparison).table.at(1),
            (Cells{"Throughput", "put", "b", "c 0.367x (clear)", "a 0.332x (noise)"}));
  EXPECT_TRUE(comparison.text().starts_with("Ranking\n"));
  EXPECT_EQ(ranking_of(comparison_of({{20, 10}}, "server_cpu_us")).table.at(1),
            (Cells{"CPU time", "put", "b", "a 2.00x (untested)"}));
  EXPECT_EQ(ranking_of(comparison_of({{5, 5}, {7, 7}})).table.at(1).back(), "b 1.00x (noise)");
}

TEST(Ranking, CountsOnlyRoundsThatAllItsServersHaveFinished) {
  EXPECT_EQ(ranking_of(comparison_of({{100, 50, 0}, {0, 9000, 0}})).table.at(1),
            (Cells{"Throughput", "put (!)", "a", "b 0.500x (untested)", "-"}));
  EXPECT_TRUE(ranking_of(comparison_of({{100, 0}, {0, 100}})).table.empty());
  EXPECT_TRUE(ranking_of(comparison_of({{100}, {100}})).table.empty());
}

TEST(Comparison, WarnsOfEnginesThatGotUnequalSharesOfTheReads) {
  for (const double percent : {51, 85}) {
    Comparison comparison = comparison_of({{percent, 92}}, "engine_lookups_percent");
    comparison.check_engine_reads();
    EXPECT_EQ(comparison.text().find("92 % of the look-ups reached the engines") != std::string::npos,
              percent == 51);
  }
}

TEST(Comparison, ARoundWhoseBaselineFailedHasNoRatio) {
  Comparison comparison = two_servers("other");
  comparison.samples.push_back({0, 0, 3, {}, {}, {}, "it crashed"});
  comparison.samples.push_back({0, 1, 3, {{"ops_per_s", "Operations/s", 9000}}});
  const Row row = comparison.rows(0).at(0);
  EXPECT_EQ(row.values[1]->center, 600);
  EXPECT_EQ(row.ratios[1]->max, 4);
  EXPECT_NE(comparison.text().find("ERROR: base, round 4: it crashed"), std::string::npos);
}

TEST(Comparison, StatesTheFinishedRoundsAndListsFailedRuns) {
  Comparison comparison = two_servers("other");
  EXPECT_NE(comparison.text().find("of 3 of 4 round(s)"), std::string::npos);
  comparison.samples.push_back({0, 0, 3, {}, {}, {}, "it\ncrashed"});
  comparison.samples.push_back({0, 1, 3, {{"ops_per_s", "Operations/s", 9000}}});
  EXPECT_EQ(comparison.finished_rounds(0), (std::vector<size_t>{3, 4}));
  EXPECT_NE(comparison.text().find("Finished rounds  3 "), std::string::npos);
  EXPECT_NE(report_html(comparison).find(R"("finished_rounds":"3 to 4 of 4")"), std::string::npos);
  EXPECT_NE(comparison.csv().find("\"put\",\"base\",4,failed,1,\"it crashed\"\n"), std::string::npos);
  comparison.samples[6].error.clear();
  EXPECT_NE(comparison.text().find("highest) of 4 round(s)"), std::string::npos);
  EXPECT_EQ(comparison.text().find("Finished rounds"), std::string::npos);
}

TEST(Comparison, SpaceAmplificationIsShownForAllRunsOrNone) {
  for (const double least : {0.5, 20.0, 300.0}) {
    Comparison comparison = two_servers("other");
    for (Sample& sample : comparison.samples)
      sample.figures = {{"live_mib", "Live", 500}, {"space_amplification", "Space", 2}};
    comparison.samples[3].figures[0].value = least;
    comparison.check_data_sizes();
    for (const Sample& sample : comparison.samples) EXPECT_EQ(sample.figures.size(), least < 1 ? 1u : 2u);
    for (const std::string& output : {comparison.text(), report_html(comparison)})
      EXPECT_EQ(output.find("too little to judge disk use") != std::string::npos, least < 256) << least;
  }
}

TEST(Comparison, DiskSpaceHasRatiosOnlyAfterEqualWork) {
  for (const uint64_t mib : {102, 200}) {
    Comparison comparison = two_servers("other");
    for (Sample& sample : comparison.samples) {
      sample.figures.push_back({"engine_disk_mib", "Disk", 50});
      sample.put_bytes = (sample.server == 0 ? 100 : mib) << 20;
    }
    comparison.check_equal_work();
    const std::vector<Row> rows = comparison.rows(0);
    EXPECT_TRUE(rows.at(0).ratios[1] && rows.at(1).values[1]);
    EXPECT_EQ(rows.at(1).ratios[1].has_value(), mib == 102);
    EXPECT_EQ(comparison.text().find("put from 100 to 200 MiB") != std::string::npos, mib == 200);
  }
}

TEST(Comparison, WarnsOnlyIfOtherProgramsTakeTheCpus) {
  const CpuTimes before{100 * kSecond, 900 * kSecond}, after{109 * kSecond, 910 * kSecond};
  EXPECT_EQ(busy_warning(before, after, 8 * kSecond), "");
  EXPECT_EQ(busy_warning(before, after, 10 * kSecond), "");
  EXPECT_NE(busy_warning(before, after, kSecond).find("other programs took 80 %"), std::string::npos);
  EXPECT_EQ(busy_warning(before, {before.busy + kSecond / 10, before.total + kSecond / 10}, 0), "");
  const CpuTimes now = CpuTimes::now();
  EXPECT_TRUE(now.busy > 0 && now.busy <= now.total);
}

TEST(Comparison, WarnsOnlyIfTheDeviceWroteFarMoreThanTheProcess) {
  const auto warnings_for = [](uint64_t device_mib, uint64_t process_mib) {
    std::vector<Figure> figures;
    std::vector<std::string> warnings;
    add_write_amplification({0, 0}, {device_mib << 20, process_mib << 20}, 1 << 20, figures, warnings);
    return warnings;
  };
  EXPECT_TRUE(warnings_for(500, 100).at(0).starts_with("the device wrote 5.0 times as much"));
  EXPECT_TRUE(warnings_for(150, 100).empty());
  EXPECT_TRUE(warnings_for(10, 1).empty());
  EXPECT_TRUE(warnings_for(500, 0).empty());
}

TEST(Comparison, NamesStayTextInTheCsvAndTheReport) {
  const Comparison comparison = two_servers("=a,\"b\" </script><img src=x> @DATA@ \xff");
  EXPECT_NE(comparison.csv().find("\"put\",\"'=a,\"\"b\"\" </script>"), std::string::npos);
  const std::string page = report_html(comparison);
  EXPECT_EQ(page.find("<img"), std::string::npos);
  EXPECT_NE(page.find("\\u003c/script>\\u003cimg src=x> @DATA@ \\ufffd"), std::string::npos);
  EXPECT_NE(to_svg(plots_of(comparison).at(0)).find("&#60;img src=x&#62; @DATA@ \uFFFD<"), std::string::npos);
  EXPECT_EQ(page.find("<script src"), std::string::npos);
}

TEST(Comparison, NamesStayTextInMarkdownAndLatex) {
  const Table table(1, {"a|b_\n<i> \\input{x} 5% --c"});
  EXPECT_EQ(split(to_markdown(table), '\n')[0], R"(| a\|b\_ \<i\> \\input{x} 5% --c |)");
  EXPECT_EQ(split(to_latex(table), '\n')[2],
            R"(a\textbar{}b\_ \textless{}i\textgreater{} \textbackslash{}input\{x\} 5\% -{}-c \\)");
}

TEST(Comparison, WarnsOnlyOfReadsThatMissTheEngine) {
  for (const double percent : {0, 60}) {
    Comparison comparison = two_servers("other");
    comparison.samples[0].figures.push_back({"engine_lookups_percent", "", percent});
    comparison.check_engine_reads();
    EXPECT_EQ(comparison.workloads[0].warnings.size(), percent == 0 ? 1u : 0u);
  }
}

// Both are geometric means. The median of the second server is 400, which is not 2.29 times 200.
TEST(Plots, ShowAbsoluteFiguresBesideRatios) {
  const std::string svg = to_svg(plots_of(two_servers("other")).at(0));
  for (const char* text :
       {">Throughput (ratio to base)<", ">1.00× (200 ops/s)<", ">2.29× (458 ops/s)<", "url(#hatching-1)"})
    EXPECT_NE(svg.find(text), std::string::npos) << text;
  EXPECT_EQ(svg.find("Warning"), std::string::npos);
}

TEST(Plots, HaveNoBarsOnALogarithmicAxis) {
  Comparison comparison = two_servers("other");
  comparison.samples[1].figures[0].value = 1;
  const std::string svg = to_svg(plots_of(comparison).at(0));
  EXPECT_NE(svg.find(">Throughput (ratio to base), log scale<"), std::string::npos);
  EXPECT_EQ(svg.find("<rect x="), std::string::npos);
}

TEST(Plots, EightSeriesDifferWithoutColour) {
  const auto last_path = [](const std::string& svg) {
    return split(svg.substr(svg.rfind(" d=")), '\'').at(1);
  };
  std::set<std::string> hatchings;
  std::set<std::pair<std::string, bool>> markers;
  for (size_t series = 0; series < 8; ++series) {
    hatchings.insert(last_path(svg_hatching(series)));
    const std::string marker = svg_marker(series, 0, 0);
    markers.emplace(last_path(marker), marker.find("fill='#fff'") != std::string::npos);
  }
  EXPECT_EQ(hatchings.size(), 8u);
  EXPECT_EQ(markers.size(), 8u);
}

TEST(Plots, CarryTheWarningsThatConcernThem) {
  Comparison comparison = two_servers("other");
  comparison.workloads.push_back({"get"});
  comparison.samples.push_back({1, 0, 0, {{"memory_mib", "Memory", 1}}});
  comparison.samples.push_back({0, 0, 3, {}, {}, {}, "it crashed"});
  comparison.samples[0].figures.push_back({"disk_mib", "Disk", 1});
  comparison.samples[0].warnings = {"<busy> 30 %"};
  comparison.samples[1].warnings = {"<busy> 45 %"};
  comparison.workloads[0].disk_warnings = {"too little data"};
  const std::vector<Plot> plots = plots_of(comparison);
  const Plot &throughput = plots.at(0), &memory = plots.at(1), &disk = plots.at(2);
  EXPECT_EQ(throughput.warnings,
            (std::vector<std::string>{"Warning: put, base, round 1: <busy> 30 %. Likewise in 1 more run.",
                                      "Warning: put, base, round 4: the run failed."}));
  EXPECT_TRUE(memory.warnings.empty());
  EXPECT_EQ(disk.warnings.at(0), "Warning: put: too little data.");
  EXPECT_NE(to_svg(throughput).find("&#60;busy&#62; 30 %"), std::string::npos);
  const NamedTable put = tables_of(comparison).at(0);
  EXPECT_EQ(put.warnings, disk.warnings);
  EXPECT_NE(to_markdown(put.table, put.warnings).find(R"(\<busy\> 30 %)"), std::string::npos);
  EXPECT_NE(to_latex(put.table, put.warnings).find(R"(busy\textgreater{} 30 \%)"), std::string::npos);
}

std::vector<double> shares_of(RecordChooser& chooser, uint64_t records) {
  Random random(1);
  std::vector<double> shares(records);
  for (int i = 0; i < 1'000'000; ++i) shares.at(chooser.next(random, records)) += 1e-6;
  return shares;
}

// Rank r has the share r^-0.99 / zeta, where zeta is 26.469 for 10^10 items.
TEST(Ycsb, ScramblesTheRanksOfTenBillionItems) {
  EXPECT_EQ(ycsb_hash(0), 6284781860667377211u);  // as in the name of YCSB's first record
  RecordChooser chooser(false, 10'001);
  std::vector<double> shares = shares_of(chooser, 10'000);
  EXPECT_NEAR(shares[ycsb_hash(0) % 10'001], 1 / 26.469, 0.001);
  std::ranges::sort(shares, std::greater());
  EXPECT_NEAR(std::accumulate(shares.begin(), shares.begin() + 1000, 0.0), 0.38, 0.015);
  EXPECT_GT(shares.back(), 0);
}

TEST(Ycsb, TheLatestDistributionGrowsWithTheInserts) {
  RecordChooser chooser(true, 0);
  for (const uint64_t records : {100, 10'000}) {
    double zeta = 0;
    for (uint64_t rank = 1; rank < records; ++rank) zeta += std::pow(rank, -0.99);
    EXPECT_NEAR(shares_of(chooser, records).back(), 1 / zeta, 0.002);
  }
}

TEST(WatchLag, IsTheLongestTimeFromAResponseToItsEvent) {
  WatchLag lag;
  lag.on_event(5, kSecond);  // before its response
  lag.on_write(5, kSecond);
  EXPECT_EQ(lag.longest_ns(), 0u);
  lag.on_write(6, 2 * kSecond);
  lag.on_write(7, 8 * kSecond);
  lag.on_event(6, 9 * kSecond);
  lag.on_event(7, 9 * kSecond);
  EXPECT_EQ(lag.longest_ns(), 7 * kSecond);
}

TEST(Dataset, PodValuesAreTextAndTheirOrderIsAPermutation) {
  Dataset data("", 8, 10, 12'000, 1);
  std::string plain, pods;
  data.append_put(plain, 1);
  data.use_pod_values();
  data.append_put(pods, 1);
  EXPECT_EQ(pods.size(), plain.size());
  EXPECT_EQ(plain.find("kubernetes.io"), std::string::npos);
  EXPECT_NE(pods.find("kubernetes.io"), std::string::npos);

  Random random(1);
  std::vector<uint64_t> order = shuffled(100, random);
  EXPECT_FALSE(std::ranges::is_sorted(order));
  std::ranges::sort(order);
  for (uint64_t i = 0; i < 100; ++i) EXPECT_EQ(order.at(i), i);
}

}  // namespace
}  // namespace quorate::bench
