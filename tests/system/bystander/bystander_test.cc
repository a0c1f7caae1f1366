// A client that does nothing wrong is served, whatever happens beside it.
//
//   QUORATE_BYSTANDER_ETCD     if set, the members are QUORATE_ETCD_NEW instead of QUORATE_BIN
//   QUORATE_BYSTANDER_MEMORY   the memory for which Quorate is sized, in MiB (256)
//   QUORATE_BYSTANDER_TIMEOUT  seconds after which a step counts as hung (60; at full size, 30)
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <sstream>

#include "support/cluster/rounds.h"
#include "support/sanitizer.h"
#include "system/bystander/run.h"

namespace quorate::test::bystander {
namespace {

Settings settings_from_environment(bool full_size) {
  const char* timeout = kSanitized ? "240" : full_size ? "30" : "60";
  return {.server = env_or("QUORATE_BYSTANDER_ETCD", "").empty() ? quorate() : etcd_371(),
          .full_size = full_size,
          .memory_mib = std::stoull(env_or("QUORATE_BYSTANDER_MEMORY", "256")),
          .timeout = std::chrono::seconds(std::stoi(env_or("QUORATE_BYSTANDER_TIMEOUT", timeout)))};
}

std::vector<std::string> row_names() {
  std::vector<std::string> names;
  for (const Disturbance& row : all_disturbances()) names.push_back(row.name);
  return names;
}

using OrdinaryClient = testing::TestWithParam<std::string>;

TEST_P(OrdinaryClient, IsServedDuring) {
  const Report report = run_beside(find_disturbances(GetParam()), settings_from_environment(false));
  EXPECT_FALSE(report.has_errors()) << "seed " << seed() << "\n" << report.text() << report.server_logs;
}

INSTANTIATE_TEST_SUITE_P(, OrdinaryClient, testing::ValuesIn(row_names()),
                         [](const auto& row) { return row.param; });

std::vector<std::string> selected_rows() {
  std::vector<std::string> rows;
  std::istringstream words(env_or("QUORATE_BYSTANDER_ROWS", "singles pairs"));
  for (std::string word; words >> word;) {
    const std::vector<std::string> more = word == "singles" ? row_names()
                                          : word == "pairs" ? draw_pairs(seed(), 3)
                                                            : std::vector{word};
    rows.insert(rows.end(), more.begin(), more.end());
  }
  return rows;
}

// For scripts/soak.d/48-bystander. It writes a file for each row to QUORATE_BYSTANDER_OUTPUT; table.py judges
// them.
TEST(Benchmark, BystanderAtFullSize) {
  const std::string folder = env_or("QUORATE_BYSTANDER_OUTPUT", "");
  if (folder.empty()) GTEST_SKIP() << "scripts/soak.d/48-bystander runs this";
  const std::vector<std::string> order = row_names();
  std::cout << "seed " << seed() << std::endl;
  for (const std::string& row : selected_rows()) {
    const Clock::time_point start = Clock::now();
    const Disturbances disturbances = find_disturbances(row);
    const Report report = run_beside(disturbances, settings_from_environment(true));
    EXPECT_FALSE(report.activities.empty()) << row << " did not start:\n" << report.text();

    std::ostringstream out;
    out << "position\t" << std::ranges::find(order, row) - order.begin() << '\n';
    for (const Disturbance& disturbance : disturbances)
      out << "description\t" << disturbance.description << '\n';
    const std::string path = std::string(folder).append("/").append(row);
    write_text(path + ".tsv", out.str() + report.text());
    write_text(path + ".log", report.server_logs);
    std::cout << row << ": " << since(start).count() / 1000 << " s" << std::endl;
  }
}

}  // namespace
}  // namespace quorate::test::bystander
