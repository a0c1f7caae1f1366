// How the removals of a compaction reach the engine.
#include <gtest/gtest.h>

#include <set>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

class Removals : public testing::Test {
 protected:
  // Leaves `count` records to remove. Every other key is deleted, so the order of removals matters.
  void compact(int count, size_t value_bytes) {
    ASSERT_TRUE(rig_.open().ok());
    for (int i = 0; i < count / 3; ++i) {
      rig_.put("gone" + std::to_string(i), std::string(value_bytes, 'g'));
      rig_.remove("gone" + std::to_string(i));
      rig_.put("stays", std::string(value_bytes, 's'));
    }
    rig_.put("stays", "last");
    rig_.settle();
    rig_.compact(rig_.store->revision());
  }
  size_t records() const { return rig_.disk->live[mvcc::kRecordsKeyspace].size(); }

  // How many numbers of records the engine shows, until only one record is left.
  size_t count_steps() {
    std::set<size_t> seen;
    for (int i = 0; i < 10'000 && records() != 1; ++i) {
      seen.insert(records());
      rig_.executor.advance(1'000'000);
    }
    EXPECT_EQ(records(), 1u);
    return seen.size();
  }

  StoreRig rig_;  // a slice takes 7 records
};

TEST_F(Removals, OfLargeRecordsComeInOneBatch) {
  compact(300, 4096);
  const uint64_t size = rig_.store->logical_size();
  EXPECT_EQ(count_steps(), 1u);
  EXPECT_LT(rig_.store->logical_size(), size / 1000);
}

TEST_F(Removals, OfManyLargeRecordsComeInBoundedBatches) {
  compact(3 * 64 * 7, 4096);
  EXPECT_EQ(count_steps(), 3u);
}

TEST_F(Removals, OfSmallRecordsComeSliceBySlice) {
  compact(300, 10);
  EXPECT_GT(count_steps(), 10u);
}

TEST_F(Removals, APhysicalCompactionWaitsForThem) {
  compact(300, 4096);
  size_t left = 0;
  rig_.store->when_scrubbed([&] { left = records(); });
  rig_.settle();
  EXPECT_EQ(left, 1u);
}

TEST_F(Removals, ThatACrashInterruptsAreMadeAfterTheRestart) {
  compact(300, 4096);
  rig_.executor.advance(200'000'000);
  ASSERT_EQ(records(), 301u);
  rig_.power_cut(rig_.disk->unsynced.size());
  rig_.restart();
  rig_.settle();
  EXPECT_EQ(records(), 1u);
  EXPECT_EQ(rig_.store->keys(), 1u);
}

}  // namespace
}  // namespace quorate::test
