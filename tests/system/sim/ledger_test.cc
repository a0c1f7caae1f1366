// What ./dev sim remembers from one call to the next.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "report.h"

namespace quorate::sim {
namespace {

Finished run_of(uint64_t seed, const std::string& transport, const std::string& violation = "") {
  Finished f;
  f.plan.seed = seed;
  f.plan.transport = transport;
  f.seconds = 0.5;
  f.result.virtual_ns = 100 * kSecond;
  f.result.operations = 1500;
  f.result.faults[static_cast<size_t>(Fault::kKill)] = 20;
  f.result.sites["a rare thing"] = 3;
  f.result.violation = violation;
  return f;
}

TEST(Ledger, GoesOnWhereItEnded) {
  const std::string path = testing::TempDir() + "quorate-ledger-" + std::to_string(getpid());
  Ledger ledger;
  ASSERT_TRUE(ledger.load(path)) << "there need not be one";
  ledger.next_seed = 7;
  ledger.note_build();
  ledger.add(run_of(7, "grpc"));
  ledger.add(run_of(8, "tcp", "a promise is broken"));
  ledger.next_seed = 9;
  ASSERT_TRUE(ledger.save(path));

  Ledger again;
  ASSERT_TRUE(again.load(path));
  std::filesystem::remove(path);
  EXPECT_EQ(again.text(), ledger.text());
  EXPECT_EQ(again.next_seed, 9u);
  EXPECT_EQ(again.failed, std::vector<uint64_t>{8});
  again.note_build();
  ASSERT_EQ(again.builds.size(), 1u) << "the same program";
  EXPECT_EQ(again.builds[0].first_seed, 7u);
  EXPECT_NE(again.text().find("# over grpc 200 times as fast as real time"), std::string::npos)
      << again.text();
  EXPECT_NE(again.text().find("15 operations and 0.2 faults a virtual second"), std::string::npos);
  EXPECT_NE(again.text().find("count 6 site a rare thing"), std::string::npos);
}

TEST(Ledger, ASeedLeavesTheListWhenItHolds) {
  Ledger ledger;
  ledger.add(run_of(8, "tcp", "a promise is broken"));
  ledger.add_again(run_of(8, "tcp", "another one is"));
  EXPECT_EQ(ledger.failed, std::vector<uint64_t>{8});
  ledger.add_again(run_of(8, "tcp"));
  EXPECT_TRUE(ledger.failed.empty());
  EXPECT_EQ(ledger.seeds, 1u);
}

}  // namespace
}  // namespace quorate::sim
