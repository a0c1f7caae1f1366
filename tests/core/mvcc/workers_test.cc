// Reads that worker threads run: the parts of long responses, and the parallel hash.
#include <gtest/gtest.h>

#include "base/buggify.h"
#include "mvcc/read/recent_ranges.h"
#include "snapshot/source.h"
#include "support/mvcc/store_rig.h"
#include "telemetry/node_metrics.h"
#include "wire/writer.h"

namespace quorate::test {
namespace {

class StoreWorkers : public testing::Test {
 protected:
  ~StoreWorkers() override { buggify_decides = nullptr; }

  void open(uint64_t cache_bytes, uint32_t workers = 2) {
    rig_.options.cache_bytes = cache_bytes;
    rig_.options.worker_threads = workers;
    rig_.options.metrics = std::make_shared<telemetry::StoreMetrics>();
    ASSERT_TRUE(rig_.open().ok());
  }
  void fill(const std::string& prefix, int keys) {
    for (int i = 0; i < keys; ++i) rig_.put(prefix + std::to_string(i), std::string(4000 + i, prefix[0]));
    rig_.settle();
  }
  std::string expected() {
    wire::Writer out;
    rig_.store->range(query_, [&](const mvcc::RangeResult& result) {
      for (const mvcc::Record& record : result.records) out.message_field(2, as_text(record));
    });
    rig_.executor.run_until_idle();
    return std::string(out.view());
  }
  void start_part() {
    part_ = {};
    const std::shared_ptr<mvcc::RangeCursor> cursor = rig_.store->cursor(query_);
    cursor->measure([](const mvcc::RangeTotals&) {});
    cursor->encode_as(2);
    cursor->next(1 << 20, [this](const mvcc::Fetched& part) { part_ = part; });
    rig_.executor.run_until_idle();
  }
  std::string_view part() const { return as_text(part_.encoded.view()); }

  // Most keys are overwritten or deleted, and a third of the history is compacted.
  void write_history() {
    for (int i = 0; i < 900; ++i) {
      const std::string key = "k" + std::to_string(i % 5 == 0 ? i : i % 37);
      rig_.put(key, std::string(i % 300, 'v'));
      if (i % 7 == 0) rig_.remove(key);
    }
    rig_.compact(300);
    rig_.settle();
    buggify_decides = [](const char* site, uint32_t) {
      return std::string_view(site).find("hash") != std::string_view::npos;
    };
  }

  StoreRig rig_;
  const mvcc::RangeQuery query_{.interval = api::Interval::of("a", "b")};
  mvcc::Fetched part_;
};

TEST_F(StoreWorkers, APartHasItsCachedUnsyncedAndColdRecordsInOrder) {
  open(512 << 10);
  fill("a", 200);
  rig_.put("a5", "not synced");
  start_part();
  EXPECT_GT(rig_.options.metrics->cache_hits, 50u);
  EXPECT_GT(rig_.options.metrics->cache_misses, 50u);
  EXPECT_TRUE(part() == expected());
}

TEST_F(StoreWorkers, RecordsThatAreEvictedBeforeTheWorkerCopiesThemStayIntact) {
  open(1 << 20);
  fill("a", 100);
  const std::string wanted = expected();
  rig_.executor.hold(Lane::kEncode);
  start_part();
  ASSERT_EQ(rig_.executor.offloaded(Lane::kEncode), 1u);
  fill("x", 600);
  rig_.executor.resume(Lane::kEncode);
  rig_.executor.run_until_idle();
  EXPECT_TRUE(part() == wanted);
}

TEST_F(StoreWorkers, ACachedPartDoesNotWaitForTheDisk) {
  open(1 << 20);
  fill("a", 100);
  rig_.executor.hold(Lane::kRead);
  start_part();
  EXPECT_GT(part().size(), 400'000u);
}

TEST_F(StoreWorkers, ADamagedOrMissingRecordFailsThePart) {
  open(0);
  fill("a", 100);
  rig_.disk->live[0].begin()->second[100] ^= 1;
  start_part();
  EXPECT_EQ(part_.text, "the record of revision 2/0 fails its checksum");
  rig_.disk->live[0].erase(rig_.disk->live[0].begin());
  start_part();
  EXPECT_EQ(part_.text, "the engine has no record of revision 2/0");
  EXPECT_TRUE(part().empty());
}

TEST_F(StoreWorkers, AFullCacheAdmitsARangeAtItsSecondReading) {
  open(4 << 20);
  fill("a", 100);
  fill("x", 1200);
  for (const uint64_t misses : {100, 200, 200}) {
    start_part();
    EXPECT_EQ(rig_.options.metrics->cache_misses, misses);
  }
}

TEST_F(StoreWorkers, ARepeatedListOfAFifthOfTheCacheDisplacesHistory) {
  rig_.options.index_records = true;
  open(4 << 20);
  fill("a", 200);
  rig_.drop();
  open(4 << 20);
  for (int i = 0; i < 1200; ++i) fill("x", 1);
  for (const uint64_t misses : {200, 400, 400}) {
    start_part();
    EXPECT_EQ(rig_.options.metrics->cache_misses, misses);
  }
}

TEST_F(StoreWorkers, ALongListFillsAnEmptyCache) {
  rig_.options.index_records = true;  // so that a start leaves the cache empty
  open(1 << 20);
  fill("a", 150);
  rig_.drop();
  open(1 << 20);
  for (const uint64_t hits : {0, 150}) {
    start_part();
    EXPECT_EQ(rig_.options.metrics->cache_misses, 150u);
    EXPECT_EQ(rig_.options.metrics->cache_hits, hits);
  }
  EXPECT_TRUE(part() == expected());
}

TEST_F(StoreWorkers, LongListsThatAreAdmittedTogetherEvictNothing) {
  rig_.options.index_records = true;
  open(1 << 20);
  fill("a", 200);
  rig_.drop();
  open(1 << 20);
  fill("x", 120);
  rig_.executor.hold(Lane::kRead);
  rig_.executor.hold(Lane::kQuickRead);
  for (int i = 0; i < 3; ++i) start_part();
  rig_.executor.resume(Lane::kRead);
  rig_.executor.resume(Lane::kQuickRead);
  rig_.executor.run_until_idle();
  EXPECT_EQ(rig_.options.metrics->cache_misses, 600u);
  EXPECT_GT(rig_.store->cache_bytes(), 700u << 10);
  EXPECT_LE(rig_.store->cache_bytes(), 896u << 10);
  for (int i = 0; i < 120; ++i) {
    mvcc::Record record;
    EXPECT_TRUE(rig_.store->hot(*rig_.store->get("x" + std::to_string(i)), &record)) << i;
  }
}

TEST(RecentRanges, ThePagesOfAListThatExceedsTheWindowNeverRepeat) {
  mvcc::RecentRanges ranges;
  for (int page = 0; page < 100; ++page)
    EXPECT_FALSE(ranges.repeats(std::to_string(page % 20), "z", 100, 1000));
  EXPECT_TRUE(ranges.repeats("15", "z", 100, 1000));
}

TEST_F(StoreWorkers, TheParallelHashIsEtcds) {
  open(0, 4);
  write_history();
  rig_.executor.hold(Lane::kBulk);  // of the serial hash
  for (const int64_t revision : {int64_t{300}, int64_t{511}, int64_t{512}, rig_.store->revision()})
    EXPECT_EQ(rig_.hash_kv(revision).hash, rig_.model.hash_kv(revision)) << revision;
}

TEST_F(StoreWorkers, TheParallelHashNoticesAMissingRecord) {
  open(0, 4);
  write_history();
  rig_.disk->live[0].erase(std::next(rig_.disk->live[0].begin(), 400));
  EXPECT_EQ(rig_.hash_kv(0).error, mvcc::ReadError::kCorrupt);
}

TEST_F(StoreWorkers, TheSenderOfASnapshotNoticesDamageWithoutAHash) {
  open(0);
  fill("a", 20);
  const auto send = [&] {
    plugin::Status status;
    rig_.store->freeze([&](const plugin::Status&, mvcc::Store::Frozen frozen) {
      snapshot::Source source(1, std::move(frozen), "");
      plugin::Buffer chunk;
      for (uint64_t n = 0; status.ok() && source.last() == 0; ++n) status = source.read(n, &chunk);
    });
    rig_.settle();
    return std::string(status.text());
  };
  EXPECT_EQ(send(), "");
  rig_.disk->live[0].begin()->second[100] ^= 1;
  EXPECT_EQ(send(), "the record of revision 2/0 fails its checksum");
  rig_.disk->live[0].erase(rig_.disk->live[0].begin());
  EXPECT_EQ(send(), "the engine has no record of revision 2/0");
}

}  // namespace
}  // namespace quorate::test
