// Costs that must not grow faster than the job. They are counted in work, and not in time.
#include <gtest/gtest.h>

#include <numeric>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

// Writes without the model, which is too slow for many keys.
class Growth : public testing::Test {
 protected:
  static std::string key(int number) { return "key" + std::to_string(10'000'000 + number); }

  void apply(const std::function<void(mvcc::Apply&)>& body) {
    rig_.store->apply(rig_.store->applied() + 1, Term(1), body);
  }
  void put(int first, int end, int step = 1, const std::string& value = "", const std::string& suffix = "") {
    apply([&](mvcc::Apply& apply) {
      for (int i = first; i < end; i += step) apply.put(key(i) + suffix, value, 0);
    });
  }
  void compact() {
    apply([&](mvcc::Apply& apply) { rig_.store->compact(apply, apply.revision()); });
  }
  // The count, and how many iterations of the loop it took.
  std::pair<int64_t, int> count(const std::string& begin, const std::string& end, int64_t revision) {
    std::optional<int64_t> keys;
    rig_.store->range({.interval = api::Interval::of(begin, end), .revision = revision, .limit = 10},
                      [&](const mvcc::RangeResult& result) { keys = result.count; });
    int iterations = 0;
    while (!keys && rig_.executor.step()) ++iterations;
    return {keys.value_or(-1), iterations};
  }
  // Overwrites `per_ms` keys each millisecond, and returns whether a compaction of 2,000 records ends in 1 s.
  bool compaction_ends_beside(int per_ms) {
    EXPECT_TRUE(rig_.open().ok());
    put(0, 2000);
    put(0, 2000);
    compact();
    bool has_ended = false;
    rig_.store->when_scrubbed([&] { has_ended = true; });
    for (int ms = 0; ms < 1000; ++ms) {
      put(0, per_ms);
      rig_.executor.advance(1'000'000);
    }
    return has_ended;
  }

  StoreRig rig_;  // a compaction removes 7 records every 10 ms
};

TEST_F(Growth, APageDoesNotCountTheRestOfItsListAgain) {
  constexpr int kKeys = 300'000;
  rig_.options.cache_bytes = 64 << 20;
  ASSERT_TRUE(rig_.open().ok());
  put(0, kKeys);
  const int64_t revision = rig_.store->revision();
  put(0, kKeys, 20, "", "+");
  rig_.settle();
  for (const std::string& end : {std::string("l"), std::string(1, '\0')}) {
    const auto [first_keys, first_iterations] = count(key(0), end, revision);
    EXPECT_EQ(first_keys, kKeys);
    EXPECT_GT(first_iterations, 1);
    // Two lists take turns.
    for (const int first : {10, 10, 5000, 0, 5010, 20}) {
      const auto [keys, iterations] = count(key(first), end, revision);
      EXPECT_EQ(keys, kKeys - first);
      EXPECT_EQ(iterations, first == 0 ? first_iterations : 0) << first;
    }
  }
  EXPECT_EQ(count(key(200'000), "l", revision).first, 100'000);
  EXPECT_EQ(count(key(200'000), "l", revision + 1).first, 105'000);
  EXPECT_EQ(count(key(200'000), key(200'100), revision).first, 100);
}

TEST_F(Growth, ADeletedKeyTakesOneOlderVersion) {
  ASSERT_TRUE(rig_.open().ok());
  put(0, 1000);
  const uint64_t before = rig_.store->parts().index.bytes();
  apply([](mvcc::Apply& apply) { apply.remove(api::Interval::all(), nullptr); });
  EXPECT_EQ(rig_.store->parts().index.bytes() - before, 64 * 1000U);
  put(0, 1000);
  EXPECT_EQ(rig_.store->parts().index.verify(), "");
}

TEST_F(Growth, OnlyALongRangeCountsAsRunning) {
  ASSERT_TRUE(rig_.open().ok());
  put(0, 10'000);
  const auto begin_range = [this](int end) {
    const std::string first = key(0), last = key(end);
    rig_.store->range({.interval = api::Interval::of(first, last)}, [](const mvcc::RangeResult&) {});
  };
  begin_range(10);
  EXPECT_FALSE(rig_.store->has_running_reads());
  begin_range(10'000);
  EXPECT_TRUE(rig_.store->has_running_reads());
  rig_.settle();
  EXPECT_FALSE(rig_.store->has_running_reads());
}

TEST_F(Growth, CompactionKeepsUpWithTheWrites) { EXPECT_TRUE(compaction_ends_beside(5)); }

TEST_F(Growth, CompactionKeepsItsPaceWithoutWrites) { EXPECT_FALSE(compaction_ends_beside(0)); }

TEST_F(Growth, CompactionKeepsAPaceThatWasSet) {
  rig_.options.compaction_follows_writes = false;
  EXPECT_FALSE(compaction_ends_beside(5));
}

TEST_F(Growth, ADefragmentationOfAnOldStoreTakesEqualSteps) {
  rig_.options.engine_range = 20'000;
  ASSERT_TRUE(rig_.open().ok());
  apply([&](mvcc::Apply& apply) {
    apply.skip_revisions(1'000'000);
    rig_.store->compact(apply, apply.revision());
  });
  for (int i = 0; i < 4000; ++i) put(i, i + 1);
  rig_.settle();
  rig_.store->compact_engine([] { return true; }, [](const plugin::Status& s) { EXPECT_TRUE(s.ok()); });
  rig_.settle();
  const std::vector<size_t>& steps = rig_.disk->records_at_compaction;
  ASSERT_GE(steps.size(), 8U);
  EXPECT_EQ(std::accumulate(steps.begin(), steps.end(), size_t{0}), 4000U);
  EXPECT_LT(*std::ranges::max_element(steps), 2 * 4000 / steps.size());
}

TEST_F(Growth, TheScrubRestsLongerAfterACostlyPass) {
  struct SlowEngine final : plugin::Counted<plugin::Clock> {
    uint64_t monotonic_ns() noexcept override { return disk == nullptr ? 0 : disk->scanned * ns_per_entry; }
    uint64_t unix_ns() noexcept override { return 0; }
    const FaultDisk* disk = nullptr;
    uint64_t ns_per_entry = 0;
  };
  constexpr uint64_t kSecond = 1'000'000'000;
  const auto clock = plugin::make<SlowEngine>();
  rig_.options.stopwatch = clock.get();
  rig_.options.scrub_interval_ns = kSecond;
  ASSERT_TRUE(rig_.open().ok());
  clock->disk = rig_.disk.get();
  put(0, 1);
  const auto passes_in_ten_minutes = [&] {
    const uint64_t before = rig_.disk->scanned;
    rig_.executor.advance(600 * kSecond);
    return rig_.disk->scanned - before;
  };
  EXPECT_GE(passes_in_ten_minutes(), 100U);
  clock->ns_per_entry = kSecond;
  const uint64_t costly_passes = passes_in_ten_minutes();
  EXPECT_GE(costly_passes, 5U);
  EXPECT_LE(costly_passes, 7U);
  rig_.drop();
}

TEST_F(Growth, TheCacheGrowsForLiveRecordsOnly) {
  constexpr uint64_t kMiB = 1 << 20;
  const std::string value(1000, 'v');
  rig_.options.min_cache_bytes = kMiB;
  rig_.options.cache_bytes = 16 * kMiB;
  ASSERT_TRUE(rig_.open().ok());
  for (int i = 0; i < 100; ++i) put(0, 100, 1, value);
  EXPECT_LE(rig_.store->cache_bytes(), kMiB);
  for (int i = 0; i < 200; ++i) put(100 * (i % 40), 100 * (i % 40) + 100, 1, value);
  EXPECT_NEAR(rig_.store->cache_bytes(), 6 * kMiB, 0.25 * kMiB);  // 1.5 times the live data
  for (int i = 0; i < 200; ++i) put(100 * i, 100 * i + 100, 1, value);
  EXPECT_GT(rig_.store->cache_bytes(), 15 * kMiB);
  EXPECT_LE(rig_.store->cache_bytes(), 16 * kMiB);
  apply([](mvcc::Apply& apply) { apply.remove(api::Interval::all(), nullptr); });
  put(0, 1);
  EXPECT_LE(rig_.store->cache_bytes(), kMiB);
}

// The keys that are written once come in the order of the index, and then in another one.
TEST_F(Growth, CurrentRecordsStayCachedWithoutBeingRead) {
  for (const auto& [keys, size, stride] :
       {std::tuple(20'000, 256, 1), std::tuple(20'000, 256, 7919), std::tuple(1500, 4096, 7919)}) {
    rig_.drop();
    rig_.engine.reset();
    rig_.options.min_cache_bytes = 512 << 10;  // as in a server, the aging eighth has many slabs
    rig_.options.cache_bytes = 64 << 20;
    ASSERT_TRUE(rig_.open().ok());
    const std::string value(size, 'v');
    for (int i = 0; i < keys; ++i) put(i * stride % keys, i * stride % keys + 1, 1, value);
    for (int i = 0; i < 4 * keys; ++i) put(i % 50, i % 50 + 1, 1, value);
    mvcc::StoreParts& parts = rig_.store->parts();
    EXPECT_LE(parts.cache.bytes(), parts.index.live_record_bytes() * 7 / 4);
    int lost = 0;
    for (int i = 0; i < keys; ++i) {
      const mvcc::KeyVersion version = *rig_.store->get(key(i));
      const uint8_t* const bytes = parts.cache.find(version.ref);
      if (bytes == nullptr) {
        ++lost;
        continue;
      }
      mvcc::KeyValueView kv;
      ASSERT_TRUE(mvcc::decode({bytes, version.record_size}, &kv));
      ASSERT_EQ(kv.key, key(i));
      ASSERT_EQ(kv.value, value);
    }
    EXPECT_EQ(lost, 0) << size << " bytes, stride " << stride;
    // The version that a watcher gets as prev_kv.
    const mvcc::KeyEntry& last = *parts.index.find(key((4 * keys - 1) % 50));
    EXPECT_NE(parts.cache.find(last.nth(last.versions() - 2).ref), nullptr);
  }
}

TEST_F(Growth, TheCacheGrowsForValuesThatFillHalfASlab) {
  rig_.options.min_cache_bytes = 1 << 20;  // slabs of 64 KiB
  rig_.options.cache_bytes = 64 << 20;
  ASSERT_TRUE(rig_.open().ok());
  for (int i = 0; i < 300; ++i) put(i, i + 1, 1, std::string(34'000, 'v'));
  for (int i = 0; i < 30'000; ++i) put(300, 301, 1, std::string(1000, 'v'));
  for (int i = 0; i < 300; ++i)
    EXPECT_NE(rig_.store->parts().cache.find(rig_.store->get(key(i))->ref), nullptr) << i;
}

// If the live data does not fit, copies of cold keys would displace the keys that are read.
TEST_F(Growth, ACacheThatIsTooSmallIsNotSwept) {
  rig_.options.cache_bytes = 4 << 20;
  ASSERT_TRUE(rig_.open().ok());
  const std::string value(1000, 'v');
  for (int i = 0; i < 4000; ++i) put(i, i + 1, 1, value);
  const uint64_t before = rig_.store->parts().cache.added_bytes();
  for (int i = 0; i < 8000; ++i) put(0, 1, 1, value);
  EXPECT_LT(rig_.store->parts().cache.added_bytes() - before, 8000 * 1050);
}

TEST_F(Growth, RepeatedReadsOfASweptCacheStopCopying) {
  rig_.options.min_cache_bytes = 1 << 20;
  rig_.options.cache_bytes = 64 << 20;
  ASSERT_TRUE(rig_.open().ok());
  const std::string value(1000, 'v');
  for (int i = 0; i < 20'000; ++i) put(i * 7919 % 4000, i * 7919 % 4000 + 1, 1, value);
  const auto read_all = [&] {
    const uint64_t before = rig_.store->parts().cache.added_bytes();
    mvcc::Record record;
    for (int i = 0; i < 4000; ++i) EXPECT_TRUE(rig_.store->hot(*rig_.store->get(key(i)), &record)) << i;
    return rig_.store->parts().cache.added_bytes() - before;
  };
  for (int i = 0; i < 20; ++i) read_all();
  EXPECT_EQ(read_all(), 0u);
}

TEST_F(Growth, ARangeTakesNoIterationsForDeletedKeys) {
  constexpr int kDeleted = 100'000;
  ASSERT_TRUE(rig_.open().ok());
  put(0, kDeleted + 5);
  const int64_t before = rig_.store->revision();
  const std::string begin = key(0), head = key(kDeleted);
  apply([&](mvcc::Apply& apply) { apply.remove(api::Interval::of(begin, head), nullptr); });
  EXPECT_EQ(count(begin, "l", 0), std::pair(int64_t{5}, 0));
  EXPECT_EQ(count(begin, "l", before).first, kDeleted + 5);
}

}  // namespace
}  // namespace quorate::test
