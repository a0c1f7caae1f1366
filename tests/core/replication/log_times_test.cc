// LogTimes with batches that are cut, replaced and skipped.
#include "fixture.h"

namespace quorate::server {
namespace {

class LogTimesTest : public testing::Test {
 protected:
  // Returns the time of the batch.
  uint64_t add(void (LogTimes::*event)(std::span<const raft::Entry>), uint64_t first, uint64_t last) {
    std::vector<raft::Entry> entries;
    for (uint64_t i = first; i <= last; ++i) entries.push_back({.index = Index(i)});
    executor.advance(kMs);
    (times.*event)(entries);
    return executor.now();
  }
  uint64_t append(uint64_t first, uint64_t last) { return add(&LogTimes::on_appended, first, last); }
  uint64_t appended_ns(uint64_t index) { return times.take(Index(index)).appended_ns; }

  test::ManualExecutor executor;
  LogTimes times{executor.clock()};
};

TEST_F(LogTimesTest, EachStageHasItsOwnBatches) {
  const uint64_t first = append(1, 2), second = append(3, 3);
  const uint64_t durable = add(&LogTimes::on_durable, 1, 3);
  const uint64_t early = add(&LogTimes::on_committed, 1, 1), late = add(&LogTimes::on_committed, 2, 3);
  const auto take = [this](uint64_t index) {
    const telemetry::EntryTimes entry = times.take(Index(index));
    return std::tuple(entry.appended_ns, entry.durable_ns, entry.committed_ns);
  };
  EXPECT_EQ(take(1), std::tuple(first, durable, early));
  EXPECT_EQ(take(2), std::tuple(first, durable, late));
  EXPECT_EQ(take(3), std::tuple(second, durable, late));
  EXPECT_EQ(take(4), std::tuple(0u, 0u, 0u));
}

TEST_F(LogTimesTest, EntriesOfANewLeaderReplaceTheTimesOfTheOld) {
  const uint64_t kept = append(1, 3);
  append(4, 9);
  const uint64_t replacing = append(3, 4);
  EXPECT_EQ(appended_ns(1), kept);
  EXPECT_EQ(appended_ns(2), kept);
  EXPECT_EQ(appended_ns(3), replacing);
  EXPECT_EQ(appended_ns(4), replacing);
  EXPECT_EQ(appended_ns(5), 0u);
}

TEST_F(LogTimesTest, EntriesBeforeAStartOrWithinASnapshotHaveNoTimes) {
  const uint64_t after_start = append(5, 6);
  EXPECT_EQ(appended_ns(4), 0u);
  EXPECT_EQ(appended_ns(5), after_start);
  append(7, 8);
  const uint64_t after_snapshot = append(100, 100);
  EXPECT_EQ(appended_ns(100), after_snapshot);
  for (uint64_t index = 101; index < 105; ++index) {
    const uint64_t alone = append(index, index);
    EXPECT_EQ(appended_ns(index), alone);
  }
}

}  // namespace
}  // namespace quorate::server
