// A start from index records, their conversion, and what happens when they or their records are damaged.
#include "mvcc/index/index_records.h"

#include <gtest/gtest.h>

#include <random>
#include <set>

#include "mvcc/hash/revision_set.h"
#include "support/mvcc/store_rig.h"
#include "support/plugin_host.h"

namespace quorate::test {
namespace {

using mvcc::IndexRecords;
using plugin::Code;

constexpr uint64_t kSecond = 1'000'000'000;

class IndexRecordsTest : public testing::Test {
 protected:
  void SetUp() override {
    rig_.runtime.log = log_.get();
    rig_.options.index_records = true;
    rig_.options.scrub_interval_ns = kSecond;
    ASSERT_TRUE(rig_.open().ok());
  }
  void fill(int count, size_t size = 50) {
    for (int i = 0; i < count; ++i) rig_.put("key" + std::to_string(i), std::string(size, 'v'), i % 3);
    rig_.remove("key1", "key2");
    rig_.compact(5);
  }
  void stop() {
    rig_.settle();
    ASSERT_TRUE(rig_.store->close().ok());
    rig_.drop();
  }
  void expect_all_keys() {
    ModelQuery all;
    all.key = all.end = std::string(1, '\0');
    EXPECT_EQ(rig_.range(all), rig_.model.range(all));
    for (const auto& [mod, version] : rig_.model.retained()) {
      const std::optional<mvcc::KeyVersion> live = rig_.store->get(version.key);
      if (!live || live->mod != mod) continue;
      EXPECT_EQ(live->lease, version.lease);
      EXPECT_EQ(live->record_size, version.record().size());
    }
  }
  static std::string record(int64_t main) { return text_of(mvcc::RecordKey({main, 0}, false).view()); }
  static std::string index_record(int64_t main) { return std::string(mvcc::kIndexPrefix) + record(main); }
  // What the engine holds, now and after a restart.
  template <typename Change>
  void tamper(uint32_t keyspace, const Change& change) {
    change(rig_.disk->live[keyspace]);
    change(rig_.disk->durable[keyspace]);
  }
  size_t index_records() const {
    const auto& meta = rig_.disk->live[mvcc::kMetaKeyspace];
    return std::count_if(meta.begin(), meta.end(),
                         [](const auto& entry) { return entry.first.starts_with(mvcc::kIndexPrefix); });
  }
  size_t records() const { return rig_.disk->live[mvcc::kRecordsKeyspace].size(); }
  const std::string& state_record() const {
    return rig_.disk->live[mvcc::kMetaKeyspace].at(std::string(mvcc::kStateKey));
  }
  IndexRecords stored_state() const {
    mvcc::State state;
    EXPECT_TRUE(mvcc::State::decode(as_bytes(state_record()), &state).ok());
    return state.index_records;
  }
  bool logged(const std::string& text) {
    const std::vector<std::string> lines = log_->lines();
    return std::any_of(lines.begin(), lines.end(),
                       [&](const std::string& line) { return line.find(text) != std::string::npos; });
  }

  plugin::Ref<LogLines> log_ = plugin::make<LogLines>();
  StoreRig rig_;
};

TEST_F(IndexRecordsTest, AStartReadsNoRecord) {
  fill(200);
  stop();
  EXPECT_EQ(index_records(), records());
  const auto whole = rig_.disk->live[mvcc::kRecordsKeyspace];
  tamper(mvcc::kRecordsKeyspace, [](auto& all) {
    for (auto& [key, value] : all) value = "not a record";
  });
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  tamper(mvcc::kRecordsKeyspace, [&](auto& all) { all = whole; });
  expect_all_keys();
  EXPECT_FALSE(logged("index records"));
}

TEST_F(IndexRecordsTest, TheOptionAddsAndRemovesThem) {
  fill(200);
  for (const bool wanted : {false, true, true, false}) {
    stop();
    rig_.options.index_records = wanted;
    ASSERT_NO_FATAL_FAILURE(rig_.restart());
    rig_.put("later", "v");
    rig_.settle();
    expect_all_keys();
    EXPECT_EQ(index_records(), wanted ? records() : 0);
    // Releases know QST1 and QST2, and refuse any other.
    EXPECT_EQ(state_record().substr(0, 4), wanted ? "QST3" : "QST2");
    EXPECT_TRUE(logged(wanted ? "wrote the index records" : "removed the index records"));
  }
}

TEST_F(IndexRecordsTest, AToolWithoutTheOptionKeepsThemUpToDate) {
  fill(20);
  stop();
  rig_.options.index_records.reset();
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  rig_.put("later", "v");
  rig_.settle();
  EXPECT_EQ(stored_state(), IndexRecords::kComplete);
  EXPECT_EQ(index_records(), records());
}

TEST_F(IndexRecordsTest, MissingOrDamagedOnesAreRebuiltAtTheStart) {
  fill(200);
  for (const bool is_missing : {false, true}) {
    stop();
    tamper(mvcc::kMetaKeyspace, [&](auto& all) {
      if (is_missing)
        all.erase(index_record(50));
      else
        all.at(index_record(50))[6] ^= 1;
    });
    ASSERT_NO_FATAL_FAILURE(rig_.restart());
    expect_all_keys();
    EXPECT_EQ(index_records(), records());
    rig_.put("later", "v");
    rig_.settle();
    EXPECT_EQ(rig_.synced.value, rig_.log.size()) << "the second store has the events";
  }
  EXPECT_TRUE(logged("the index records are damaged; rebuilding them"));
}

TEST_F(IndexRecordsTest, ARebuildDoesNotHideALostRecord) {
  fill(200);
  stop();
  tamper(mvcc::kMetaKeyspace, [](auto& all) { all.erase(index_record(50)); });
  tamper(mvcc::kRecordsKeyspace, [](auto& all) { all.erase(record(50)); });
  const plugin::Status status = rig_.open();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_STREQ(status.text(), "the engine has no record of revision 50/0");
}

TEST_F(IndexRecordsTest, AStartNoticesATornEndWithOneLookup) {
  fill(200);
  for (const char* key : {"a", "b"}) rig_.put(key, "v");
  stop();
  const int64_t last = rig_.model.revision;
  tamper(mvcc::kRecordsKeyspace, [&](auto& all) { all.erase(all.find(record(last - 1)), all.end()); });
  rig_.disk->gets = rig_.disk->scanned = 0;
  const plugin::Status status = rig_.open();
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_EQ(status.text(), "the engine has no record of revision " + std::to_string(last) + "/0");
  EXPECT_LE(rig_.disk->gets, 2u) << "and one for the state record";
  EXPECT_EQ(rig_.disk->scanned, index_records());
}

TEST_F(IndexRecordsTest, TheScrubFindsADamagedRecordThatTheStartDidNotRead) {
  fill(200);
  stop();
  tamper(mvcc::kRecordsKeyspace, [](auto& all) { all.at(record(50))[20] ^= 1; });
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  for (int i = 0; i < 300 && rig_.damage.empty(); ++i) rig_.executor.advance(kSecond / 10);
  ASSERT_FALSE(rig_.damage.empty());
  EXPECT_EQ(rig_.damage[0], "the record of revision 50/0 fails its checksum");
}

TEST_F(IndexRecordsTest, TheScrubHasAWrongOneRebuilt) {
  fill(200);
  rig_.settle();
  std::string wrong;  // with a right checksum, so that no start would notice
  ASSERT_TRUE(mvcc::append_index_record(as_bytes(record(50)),
                                        mvcc::encode({"other", "v", 50, 50, 1, 0}).view(), &wrong));
  tamper(mvcc::kMetaKeyspace, [&](auto& all) { all.at(index_record(50)) = wrong; });
  for (int i = 0; i < 300 && stored_state() == IndexRecords::kComplete; ++i)
    rig_.executor.advance(kSecond / 10);
  EXPECT_EQ(stored_state(), IndexRecords::kUnusable);
  EXPECT_TRUE(logged("the index records do not match the records"));
  EXPECT_TRUE(rig_.damage.empty());
  rig_.put("later", "v");
  stop();
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  expect_all_keys();
  EXPECT_EQ(stored_state(), IndexRecords::kComplete);
}

TEST_F(IndexRecordsTest, AStoreThatCannotBeConvertedStillOpens) {
  fill(200);
  for (const bool wanted : {false, true}) {
    stop();
    rig_.options.index_records = wanted;
    rig_.disk->write_error = Code::kNoSpace;
    rig_.disk->write_errors = 1;
    rig_.disk->failed_write_lands = true;
    ASSERT_NO_FATAL_FAILURE(rig_.restart());
    rig_.put("key7", "later");
    rig_.settle();
    expect_all_keys();
    EXPECT_EQ(stored_state(), IndexRecords::kUnusable);
  }
  EXPECT_TRUE(logged("cannot convert the index records"));
  stop();
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  EXPECT_EQ(stored_state(), IndexRecords::kComplete);
  expect_all_keys();
}

TEST_F(IndexRecordsTest, HashesDoNotSeeThem) {
  fill(200);
  const auto hash_all = [&] {
    std::optional<uint32_t> hash;
    rig_.store->hash_all([&](const mvcc::Store::Hash& result) { hash = result.hash; }, {});
    while (!hash) rig_.executor.advance(kSecond / 100);
    return *hash;
  };
  rig_.settle();
  const uint32_t before = hash_all();
  tamper(mvcc::kMetaKeyspace, [](auto& all) { all.erase(index_record(50)); });
  EXPECT_EQ(hash_all(), before);
  EXPECT_EQ(rig_.hash_kv(0).hash, rig_.model.hash_kv(rig_.model.revision));
}

// At one step a second, these 20 MB would take over 80 s.
TEST_F(IndexRecordsTest, TheScrubEndsAPassInTheGivenTime) {
  fill(1000, 20'000);
  stop();
  rig_.options.scrub_pass_ns = 10 * kSecond;
  ASSERT_NO_FATAL_FAILURE(rig_.restart());
  const int64_t end = (rig_.model.revision / 64 + 1) * 64;
  for (int i = 0; i < 2000 && !rig_.store->proof(0, end); ++i) rig_.executor.advance(kSecond / 100);
  EXPECT_TRUE(rig_.store->proof(0, end));
}

TEST(Progress, IsLoggedEveryTenSecondsOfLongWork) {
  ManualExecutor executor;
  const auto log = plugin::make<LogLines>();
  static int calls;
  calls = 0;
  telemetry::Progress progress({&executor, nullptr, nullptr, log.get(), [] { ++calls; }}, "copying",
                               "records");
  for (uint64_t second = 1; second <= 25; ++second) {
    executor.advance(kSecond);
    progress.report(second, 40);
  }
  EXPECT_EQ(calls, 2);
  ASSERT_EQ(log->lines().size(), 2u);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, R"("records":20,"done":"50%","seconds":20)", log->lines()[1]);
}

TEST(RevisionSet, BehavesLikeASetInAFewBytesEach) {
  std::mt19937_64 random(1);
  mvcc::RevisionSet set;
  std::set<Revision> all;
  for (int run = 0; run < 20; ++run) {
    std::vector<Revision> some(run == 3 ? 0 : 2000);
    for (Revision& r : some)
      r = {static_cast<int64_t>(random() % 100'000), static_cast<int64_t>(random() % 3)};
    all.insert(some.begin(), some.end());
    set.add(std::move(some));
  }
  const Revision largest{mvcc::State::kMaxRevision, UINT32_MAX};
  set.add({largest});
  EXPECT_LT(set.bytes(), 3 * all.size());
  for (int64_t main = 0; main < 100'010; main += 1 + static_cast<int64_t>(random() % 3))
    for (int64_t sub = 0; sub < 4; ++sub) ASSERT_EQ(set.contains({main, sub}), all.contains({main, sub}));
  EXPECT_TRUE(set.contains(largest));
}

}  // namespace
}  // namespace quorate::test
