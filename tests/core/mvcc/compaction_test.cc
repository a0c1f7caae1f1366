// How the removals of a compaction reach the engine.
#include <gtest/gtest.h>

#include <algorithm>
#include <random>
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

  // Overwrites and deletes keys at random, so that records die in another order than they were written.
  static void churn(StoreRig& rig, int changes) {
    std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the test is seeded
    for (int i = 0; i < changes; ++i) {
      const std::string key = "key" + std::to_string(random() % 200);
      random() % 3 == 0 ? rig.remove(key) : rig.put(key, "v");
    }
    rig.settle();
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
  rig_.executor.advance(50'000'000);
  ASSERT_EQ(records(), 301u);
  rig_.power_cut(rig_.disk->unsynced.size());
  rig_.restart();
  rig_.settle();
  EXPECT_EQ(records(), 1u);
  EXPECT_EQ(rig_.store->keys(), 1u);
}

TEST_F(Removals, AfterARestartSpareWhatTheCompactedRevisionStillHas) {
  ASSERT_TRUE(rig_.open().ok());
  rig_.put("overwritten", "old");
  rig_.put("deleted", "old");
  rig_.remove("deleted");
  const int64_t revision = rig_.store->revision();
  rig_.put("overwritten", "new");
  rig_.compact(revision);
  rig_.settle();
  ASSERT_EQ(records(), 3u);
  rig_.power_cut(rig_.disk->unsynced.size());
  rig_.restart();
  rig_.settle();
  EXPECT_EQ(records(), 3u);
}

TEST_F(Removals, ComeInTheOrderOfRevisions) {
  ASSERT_TRUE(rig_.open().ok());
  churn(rig_, 1500);
  rig_.compact(rig_.store->revision());
  rig_.executor.advance(3'000'000'000);  // less than the time to the next sync
  std::vector<int64_t> ranges;
  for (const auto& batch : rig_.disk->unsynced) {
    for (const FaultDisk::Op& op : batch) {
      mvcc::Revision revision;
      bool tombstone = false;
      if (op.kind != plugin::WriteKind::kDelete || op.keyspace != mvcc::kRecordsKeyspace) continue;
      ASSERT_TRUE(mvcc::parse_record_key({op.key.data(), op.key.size()}, &revision, &tombstone));
      ranges.push_back(revision.main / 256);
    }
  }
  EXPECT_GT(ranges.size(), 1000u);
  EXPECT_TRUE(std::ranges::is_sorted(ranges));
}

// An engine keeps a prefix of its batches, whatever its kind.
TEST_F(Removals, ACrashAfterAnyBatchBringsNoKeyBack) {
  for (size_t kept = 0, batches = 1; kept <= batches; ++kept) {
    StoreRig rig;
    rig.options.compaction_batch = 20;
    rig.options.write_interval_ns = 1'000'000;
    ASSERT_TRUE(rig.open().ok());
    churn(rig, 700);
    rig.compact(rig.store->revision());
    rig.executor.advance(1'000'000'000);
    const uint32_t hash = rig.hash_kv(0).hash;
    batches = rig.disk->unsynced.size();
    ASSERT_GT(batches, 20u);
    rig.power_cut(kept);
    rig.restart();  // compares the number of keys with the model
    ASSERT_EQ(rig.hash_kv(0).hash, hash) << kept;
  }
}

TEST_F(Removals, TheQuotaDoesNotWaitForThem) {
  compact(3000, 10);
  const uint64_t size = rig_.store->logical_size();
  rig_.executor.advance(600'000'000);
  EXPECT_EQ(records(), 3001u);
  EXPECT_LT(rig_.store->logical_size(), size / 2);
}

TEST_F(Removals, TakeOnePauseForEachSliceOfRecords) {
  compact(100 * 7 * 3, 10);
  rig_.executor.advance(2'900'000'000);
  EXPECT_GT(records(), 1u);
  rig_.executor.advance(200'000'000);
  EXPECT_EQ(records(), 1u);
}

TEST_F(Removals, CountAsACompactionUntilTheLastOne) {
  compact(300, 10);
  EXPECT_TRUE(rig_.store->is_compacting());
  for (int ms = 0; ms < 1000 && rig_.store->is_compacting(); ++ms) rig_.executor.advance(1'000'000);
  EXPECT_FALSE(rig_.store->is_compacting());
  rig_.executor.advance(rig_.options.write_interval_ns);
  EXPECT_EQ(records(), 1u);
}

TEST_F(Removals, AreNotDelayedByFurtherCompactions) {
  rig_.options.compaction_follows_writes = false;
  compact(300, 10);
  const std::string oldest = rig_.disk->live[mvcc::kRecordsKeyspace].begin()->first;
  for (int ms = 0; ms < 200; ++ms) {
    for (int i = 0; i < 4; ++i) rig_.put("stays", "faster than the trim");
    rig_.compact(rig_.store->revision());
    rig_.executor.advance(1'000'000);
  }
  EXPECT_FALSE(rig_.disk->live[mvcc::kRecordsKeyspace].contains(oldest));
}

// Inserts can keep an engine behind for hours, and the next sweep frees no quota before this one has ended.
TEST_F(Removals, DoNotStopForAnEngineThatIsBehind) {
  rig_.options.unsynced_bytes = 32u << 10;  // and the engine is synced only every 5 s
  compact(6000, 10);
  rig_.executor.hold(Lane::kEngineSync);
  rig_.executor.advance(9'000'000'000);
  EXPECT_GT(rig_.store->retained_bytes(), rig_.options.unsynced_bytes);
  EXPECT_EQ(records(), 1u);
  rig_.executor.resume(Lane::kEngineSync);
}

}  // namespace
}  // namespace quorate::test
