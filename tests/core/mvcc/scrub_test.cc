// An engine that swallows a write, or keeps what it was told to remove, answers ok. Who finds out: the next
// start, whoever reads everything, and the scrub.
#include <gtest/gtest.h>

#include <map>
#include <random>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

using mvcc::RecordKey;
using mvcc::Tally;
using plugin::Code;

constexpr uint64_t kInterval = 1'000'000'000;

class ScrubTest : public testing::Test {
 protected:
  void SetUp() override {
    rig_.options.scrub_interval_ns = kInterval;
    ASSERT_TRUE(rig_.open().ok());
  }
  void fill(int count, size_t size = 50) {
    for (int i = 0; i < count; ++i) rig_.put("key" + std::to_string(i), std::string(size, 'v'));
  }
  void run(uint64_t intervals) {
    for (uint64_t i = 0; i < 10 * intervals; ++i) rig_.executor.advance(kInterval / 10);
  }
  void stop() {
    rig_.settle();
    ASSERT_TRUE(rig_.store->close().ok());
    rig_.drop();
  }
  std::string text_of_start() {
    const plugin::Status status = rig_.open();
    EXPECT_EQ(status.code(), Code::kCorruption);
    return std::string(status.text());
  }
  static std::string record(int64_t main, int64_t sub = 0, bool tombstone = false) {
    return text_of(RecordKey({main, sub}, tombstone).view());
  }
  std::map<std::string, std::string>& records() { return rig_.disk->live[mvcc::kRecordsKeyspace]; }
  std::map<std::string, std::string>& meta() { return rig_.disk->live[mvcc::kMetaKeyspace]; }

  StoreRig rig_;
};

// A store that answers ok and gives nothing.
class EmptyStore final : public plugin::Counted<plugin::Store> {
 public:
  plugin::Status write(plugin::View<plugin::WriteOp>, plugin::Mark) noexcept override { return {}; }
  plugin::Status sync(plugin::Mark) noexcept override { return {}; }
  plugin::Mark durable_mark() noexcept override { return 0; }
  plugin::Status new_read_view(plugin::ReadView**) noexcept override { return {}; }
  plugin::Status compact(uint32_t, plugin::ByteView, plugin::ByteView) noexcept override { return {}; }
  uint64_t approximate_size() noexcept override { return 0; }
  void statistics(plugin::StatisticsSink*) noexcept override {}
  plugin::Status close() noexcept override { return {}; }
};

class EmptyEngine final : public plugin::Counted<plugin::Engine> {
 public:
  explicit EmptyEngine(bool has_store) : has_store_(has_store) {}
  plugin::Status open(const plugin::OpenInfo&, plugin::StorageEvents*,
                      plugin::Store** out) noexcept override {
    if (has_store_) *out = plugin::make<EmptyStore>().detach();
    return {};
  }

 private:
  const bool has_store_;
};

TEST(EmptyAnswers, OfAnEngineAreErrors) {
  for (const bool has_store : {false, true}) {
    StoreRig rig;
    rig.disk = std::make_shared<FaultDisk>();
    rig.engine = plugin::make<EmptyEngine>(has_store);
    EXPECT_STREQ(rig.open().text(),
                 has_store ? "the engine returned no read view" : "the engine's open() returned no store");
  }
}

// Who asks gets an error; what is done all the time waits until there is a view again.
TEST_F(ScrubTest, AStoreThatGivesNoViewsAnyMoreFailsItsReaders) {
  const std::string why = "the engine returned no read view";
  fill(40);
  stop();
  rig_.options.cache_bytes = 0;
  rig_.restart();
  rig_.disk->no_views = true;
  run(3);
  ModelQuery query;
  query.key = "key7";
  EXPECT_EQ(rig_.range(query).error, ReadError::kEngine);
  EXPECT_EQ(rig_.last_text, why);
  EXPECT_EQ(rig_.hash_kv(0).text, why);
  EXPECT_EQ(rig_.history({2, 0}, 1 << 20, false).text, why);
  EXPECT_TRUE(rig_.damage.empty());
  rig_.disk->repair();
  run(3);
  EXPECT_EQ(rig_.range(query).error, ReadError::kNone);
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));
}

TEST_F(ScrubTest, AStartNamesTheRecordThatIsMissing) {
  fill(40);
  rig_.remove("key7");
  stop();
  const FaultDisk::Contents good = rig_.disk->live;

  ASSERT_EQ(records().erase(record(9)), 1u);
  EXPECT_EQ(text_of_start(), "the engine has no record of revision 9/0");

  rig_.disk->live = good;
  ASSERT_EQ(records().erase(record(42, 0, true)), 1u) << "without it key7 would be back";
  EXPECT_EQ(text_of_start(), "the engine has no record of revision 42/0");

  rig_.disk->live = good;
  records().erase(record(20));
  records().erase(record(30));
  EXPECT_EQ(text_of_start(),
            "the engine holds 39 records where 41 were written; the first that is missing is of revision 20");

  rig_.disk->live = good;
  rig_.restart();
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));
}

TEST_F(ScrubTest, AStartNoticesWhatWasNotRemoved) {
  fill(10);
  rig_.put("key3", "again");
  rig_.settle();
  const std::string superseded = records().at(record(5));
  rig_.compact(rig_.store->revision());
  stop();
  ASSERT_FALSE(records().contains(record(5)));
  records()[record(5)] = superseded;
  EXPECT_EQ(text_of_start(), "the engine still has the record of revision 5/0, which was removed");
}

TEST_F(ScrubTest, AStartNoticesALostLease) {
  rig_.apply({{ModelOp::kMeta, "lease/1", {}, "60", 0}});
  rig_.settle();
  const FaultDisk::Contents before = rig_.disk->live;
  rig_.apply({{ModelOp::kMeta, "lease/1", {}, "90", 0}, {ModelOp::kMeta, "lease/2", {}, "60", 0}});
  stop();
  const FaultDisk::Contents good = rig_.disk->live;
  ASSERT_EQ(meta().erase("\1lease/2"), 1u);
  EXPECT_NE(text_of_start().find("1 meta record where there should be 2"), std::string::npos);
  rig_.disk->live = good;
  meta()["\1lease/1"] = before[mvcc::kMetaKeyspace].at("\1lease/1");  // the second write was swallowed
  EXPECT_NE(text_of_start().find("leases, members or alarms differ"), std::string::npos);
  rig_.disk->live = good;
  rig_.restart();
}

// A directory of a version that kept no tally opens, and has one from then on.
TEST_F(ScrubTest, AnOlderStateRecordIsTakenAsItIs) {
  fill(10);
  stop();
  mvcc::State state;
  ASSERT_TRUE(mvcc::State::decode(as_bytes(meta().at(std::string(mvcc::kStateKey))), &state).ok());
  ASSERT_TRUE(state.contents.has_value());
  state.contents.reset();
  meta()[std::string(mvcc::kStateKey)] = state.encode();
  rig_.restart();
  run(10);
  EXPECT_TRUE(rig_.damage.empty());
  rig_.put("one", "more");
  stop();
  rig_.restart();
  stop();
  records().erase(record(4));
  EXPECT_EQ(text_of_start(), "the engine has no record of revision 4/0");
}

// All of it is in memory, and nobody asks.
TEST_F(ScrubTest, WhatMemoryStillHasIsWrittenAgain) {
  fill(300);
  rig_.remove("key5");
  rig_.put("key7", "again");
  rig_.settle();
  run(10);
  EXPECT_TRUE(rig_.damage.empty()) << rig_.damage[0];
  const FaultDisk::Contents good = rig_.disk->live;
  records().erase(record(9));  // of which there is a newer one
  records().erase(record(200));
  records().erase(record(302, 0, true));
  records().at(record(50)).back() ^= 1;
  run(2 * mvcc::Scrub::kStepsOfPass);
  EXPECT_TRUE(rig_.damage.empty()) << rig_.damage[0];
  EXPECT_TRUE(records() == good[mvcc::kRecordsKeyspace]);
  stop();
  rig_.restart();
}

TEST_F(ScrubTest, WhatIsLostForGoodIsNamed) {
  fill(300);
  rig_.apply({{ModelOp::kMeta, "lease/1", {}, "60", 0}});
  stop();
  rig_.options.cache_bytes = 0;
  rig_.restart();
  const FaultDisk::Contents good = rig_.disk->live;
  auto finds = [&](const std::string& what) {
    rig_.damage.clear();
    run(2 * mvcc::Scrub::kStepsOfPass);
    ASSERT_FALSE(rig_.damage.empty()) << what;
    EXPECT_NE(rig_.damage[0].find(what), std::string::npos) << rig_.damage[0];
    rig_.disk->live = good;
  };
  records().erase(record(200));
  finds("the engine has no record of revision 200/0");
  records().at(record(50)).back() ^= 1;
  finds("the record of revision 50/0 fails its checksum");
  records()[record(50, 1)] = records().at(record(51));
  finds("the record of revision 50/1 fails its checksum");
  meta().at("\1lease/1").front() ^= 1;
  finds("'lease/1' fails its checksum");
  meta().erase("\1lease/1");
  finds("0 meta records where there should be 1");
  rig_.damage.clear();
  run(2 * mvcc::Scrub::kStepsOfPass);
  EXPECT_TRUE(rig_.damage.empty()) << rig_.damage[0];
}

TEST_F(ScrubTest, WhatWasNotRemovedIsDamage) {
  fill(10);
  rig_.put("key3", "again");
  rig_.settle();
  const std::string superseded = records().at(record(5));
  rig_.compact(rig_.store->revision());
  rig_.settle();
  records()[record(5)] = superseded;
  run(2 * mvcc::Scrub::kStepsOfPass);
  ASSERT_FALSE(rig_.damage.empty());
  EXPECT_EQ(rig_.damage[0], "the engine still has the record of revision 5/0, which was removed");
}

// However much there is, a second costs the same little; and however busy the store, it is not suspected.
TEST_F(ScrubTest, AStepIsSmallAndABusyStoreIsRight) {
  rig_.options.cache_bytes = 1u << 20;
  fill(8'000, 100);
  rig_.settle();
  uint64_t before = rig_.disk->scanned;
  uint64_t most = 0;
  for (int second = 0; second < 30; ++second) {
    for (int i = 0; i < 10; ++i) {
      rig_.put("key" + std::to_string(second * 7 + i), "busy");
      rig_.executor.advance(kInterval / 10);
    }
    if (second % 10 == 9) rig_.compact(rig_.store->revision() - 5);
    most = std::max(most, rig_.disk->scanned - before);
    before = rig_.disk->scanned;
  }
  EXPECT_GT(most, 100u);
  EXPECT_LE(most, 2 * mvcc::Scrub::kStepCost / mvcc::Scrub::kEntryCost);
  EXPECT_TRUE(rig_.damage.empty()) << rig_.damage[0];
}

// A view keeps the engine from freeing space, and a range of large records takes many steps.
TEST_F(ScrubTest, NoViewIsOpenBetweenTheStepsOfARange) {
  fill(60, 200'000);
  rig_.settle();
  records().erase(record(10));
  for (int second = 0; second < 100 && rig_.damage.empty(); ++second) {
    run(1);
    ASSERT_EQ(rig_.disk->views, 0u) << second;
  }
  ASSERT_FALSE(rig_.damage.empty()) << "the steps add up to a check of the whole range";
}

TEST_F(ScrubTest, ARangeThatIsCompactedBetweenItsStepsIsNotSuspected) {
  fill(30, 200'000);
  fill(30, 200'000);
  rig_.settle();
  run(4);
  rig_.compact(rig_.store->revision());
  run(100);
  EXPECT_TRUE(rig_.damage.empty()) << rig_.damage[0];
}

// A stop waits for what the engine has been given, which may not be all at once. Who has gone is passed over.
TEST_F(ScrubTest, TheEngineIsCompactedInRanges) {
  fill(60, 200'000);
  stop();
  rig_.options.engine_range = 4u << 20;
  rig_.restart();
  std::string order;
  auto ask = [&](const char* name, bool wanted) {
    rig_.store->compact_engine(
        [wanted] { return wanted; },
        [&order, name](const plugin::Status& status) { order += status.ok() ? name : "!"; });
  };
  ask("a", true);
  ask("b", false);
  ask("c", true);
  rig_.executor.advance(kInterval / 10);
  EXPECT_EQ(order, "abc");
  EXPECT_EQ(rig_.disk->views_at_compaction.size(), 2 * (3 + 1u))
      << "12 MB in ranges, and what is beside the records";
}

TEST_F(ScrubTest, WhoReadsEverythingSeesWhatIsMissing) {
  fill(50);
  rig_.settle();
  EXPECT_EQ(rig_.hash_kv(0).error, ReadError::kNone);
  records().erase(record(12));
  const mvcc::Store::Hash hash = rig_.hash_kv(0);
  EXPECT_EQ(hash.error, ReadError::kCorrupt);
  EXPECT_EQ(hash.text, "the engine has no record of revision 12/0");
}

// What is proven of a range can be compared with others': who has compacted equally far has the same digest,
// and another one as soon as a record says something else, however right its checksum is.
TEST_F(ScrubTest, ProofsOfEqualStoresAreEqual) {
  StoreRig other(5);
  other.options = rig_.options;
  ASSERT_TRUE(other.open().ok());
  for (StoreRig* rig : {&rig_, &other})
    for (int i = 0; i < 200; ++i) rig->put("key" + std::to_string(i % 90), "value" + std::to_string(i));
  auto pass = [&] {
    run(2 * mvcc::Scrub::kStepsOfPass);
    other.executor.advance(2 * mvcc::Scrub::kStepsOfPass * kInterval);
  };
  pass();
  const std::optional<mvcc::Proof> first = rig_.store->proof(64, 128);
  ASSERT_TRUE(first.has_value());
  EXPECT_EQ(first->records, other.store->proof(64, 128)->records);
  EXPECT_EQ(first->digest, other.store->proof(64, 128)->digest);
  EXPECT_EQ(rig_.store->proof(0, 256)->digest, other.store->proof(0, 256)->digest);
  for (auto [from, to] : {std::pair<int64_t, int64_t>{0, 320}, {1, 64}, {64, 64}, {-64, 64}, {0, INT64_MAX}})
    EXPECT_FALSE(rig_.store->proof(from, to).has_value()) << from << " " << to;

  // The same place, another value, and a checksum of its own.
  const std::string name = record(70);
  std::string forged = text_of(mvcc::encode({"key68", "other68", 70, 70, 1, 0}).view());
  uint8_t sum[mvcc::kChecksumSize];
  mvcc::store_checksum(mvcc::record_checksum(as_bytes(name), as_bytes(forged)), sum);
  records().at(name) = forged.append(reinterpret_cast<const char*>(sum), sizeof sum);
  pass();
  EXPECT_TRUE(rig_.damage.empty()) << "alone nobody can tell: " << rig_.damage[0];
  EXPECT_EQ(rig_.store->proof(64, 128)->records, first->records);
  EXPECT_NE(rig_.store->proof(64, 128)->digest, first->digest);

  rig_.compact(rig_.store->revision());
  rig_.settle();
  pass();
  EXPECT_NE(rig_.store->proof(64, 128)->records, first->records) << "who has compacted further has less";
}

// Ranges that become too many are joined, and still add up.
TEST(Ledger, RangesHoldWhatWasAddedAndNotRemoved) {
  std::mt19937_64 random(7);
  mvcc::Ledger ledger;
  std::map<mvcc::Revision, bool> there;
  int64_t main = 1;
  for (uint64_t number = 1; number <= 3000; ++number) {
    mvcc::WriteBatch batch(number);
    for (int i = 0; i < 5; ++i) {
      main += 1 + static_cast<int64_t>(random() % (number > 2900 ? 100'000 : 100));
      const mvcc::Revision revision{main, static_cast<int64_t>(random() % 3)};
      const bool tombstone = random() % 4 == 0;
      batch.add_record(revision, tombstone, 0);
      batch.seal_record();
      there[revision] = tombstone;
    }
    for (int i = 0; i < 3; ++i) {
      auto at = there.lower_bound({static_cast<int64_t>(random() % static_cast<uint64_t>(main)), 0});
      if (at == there.end()) continue;
      batch.remove_record(RecordKey(at->first, at->second));
      there.erase(at);
    }
    ledger.add(batch, INT64_MAX);
  }
  std::vector<Tally> expected(ledger.ranges().size());
  Tally all;
  for (const auto& [revision, tombstone] : there) {
    expected[static_cast<size_t>(revision.main / ledger.width())] += mvcc::tally_of(revision, tombstone);
    all += mvcc::tally_of(revision, tombstone);
  }
  EXPECT_GT(ledger.width(), 64);
  EXPECT_LE(ledger.ranges().size(), 1u << 14);
  for (size_t i = 0; i < expected.size(); ++i) ASSERT_EQ(ledger.ranges()[i].tally, expected[i]) << i;
  EXPECT_EQ(ledger.contents().records, all);
}

}  // namespace
}  // namespace quorate::test
