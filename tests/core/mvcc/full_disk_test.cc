// An engine whose disk is full: reads go on, and it is opened again when there is space.
#include <gtest/gtest.h>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

using plugin::Code;

// Reports how much space there is; everything else is not asked for.
class SmallDisk final : public plugin::Counted<plugin::Files> {
 public:
  plugin::Status open(const char*, uint32_t, plugin::File**) noexcept override { return no(); }
  plugin::Status rename(const char*, const char*) noexcept override { return no(); }
  plugin::Status remove(const char*) noexcept override { return no(); }
  plugin::Status link(const char*, const char*) noexcept override { return no(); }
  plugin::Status list(const char*, plugin::NameSink*) noexcept override { return no(); }
  plugin::Status stat(const char*, plugin::FileStat*) noexcept override { return no(); }
  plugin::Status make_dir(const char*) noexcept override { return no(); }
  plugin::Status sync_dir(const char*) noexcept override { return no(); }
  plugin::Status lock(const char*, plugin::File**) noexcept override { return no(); }
  plugin::Status free_space(const char*, uint64_t* bytes) noexcept override {
    *bytes = free;
    return {};
  }
  uint64_t free = 0;

 private:
  static plugin::Status no() { return plugin::Status(Code::kUnsupported); }
};

class FullDisk : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(rig_.open().ok()); }
  void fill(int count) {
    for (int i = 0; i < count; ++i) rig_.put("key" + std::to_string(i), std::string(50, 'v'));
  }
  StoreRig rig_;
};

TEST_F(FullDisk, StopsWritesNotReadsAndHeals) {
  fill(50);
  rig_.settle();
  rig_.disk->write_error = Code::kNoSpace;
  rig_.disk->write_errors = 1;
  rig_.disk->open_error = Code::kNoSpace;
  rig_.disk->open_errors = 3;
  rig_.put("more", "x");
  rig_.executor.advance(20'000'000);
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  EXPECT_NE(rig_.last_why.find("no_space"), std::string::npos);
  rig_.put("yet more", "y");
  ModelQuery all;
  all.key = all.end = std::string(1, '\0');
  EXPECT_EQ(rig_.range(all), rig_.model.range(all));
  EXPECT_GT(rig_.store->retained_bytes(), 0u);
  EXPECT_EQ(rig_.store->synced_index().value, 50u);
  rig_.settle();
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kHealthy);
  EXPECT_EQ(rig_.states, (std::vector{EngineState::kNoSpace, EngineState::kHealthy}));
  EXPECT_EQ(rig_.synced.value, 52u);
  rig_.power_cut(0);
  rig_.restart();
  EXPECT_EQ(rig_.recovered.applied.value, 52u);
}

TEST_F(FullDisk, KeepsTheEngineOpenForColdReads) {
  fill(30);
  rig_.settle();
  ASSERT_TRUE(rig_.store->close().ok());
  rig_.drop();
  SmallDisk disk;
  rig_.options.cache_bytes = 0;
  rig_.runtime.files = &disk;
  rig_.restart();
  uint32_t generation = rig_.disk->generation;
  ModelQuery key7;
  key7.key = "key7";
  rig_.disk->write_error = Code::kNoSpace;
  rig_.disk->write_errors = 1;
  rig_.put("a", "b");
  rig_.executor.advance(10'000'000'000);
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  EXPECT_EQ(rig_.disk->generation, generation) << "it was closed although there is no space to open it";
  rig_.disk->multi_gets = 0;
  EXPECT_EQ(rig_.range(key7), rig_.model.range(key7));
  EXPECT_GT(rig_.disk->multi_gets, 0u);
  disk.free = 1u << 30;
  rig_.settle();
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kHealthy);
  rig_.drop();
}

// What was kept takes more memory than it takes of the disk, which may never have so much.
TEST_F(FullDisk, IsTriedAgainWhenWhatWasKeptHasRoom) {
  SmallDisk disk;
  rig_.drop();
  rig_.runtime.files = &disk;
  rig_.restart();
  rig_.disk->write_error = Code::kNoSpace;
  rig_.disk->write_errors = 1;
  for (int i = 0; i < 40; ++i) {
    rig_.put("key" + std::to_string(i), std::string(64 << 10, 'v'));
    rig_.executor.advance(20'000'000);  // a batch for each
  }
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  EXPECT_NE(rig_.last_why.find("; waiting for "), std::string::npos) << rig_.last_why;
  disk.free = 40 * (64 << 10);
  rig_.executor.advance(10'000'000'000);
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kNoSpace) << "there is no room for it yet";
  disk.free += 5 << 18;
  rig_.executor.advance(10'000'000'000);
  EXPECT_EQ(rig_.store->engine_state(), EngineState::kHealthy);
  rig_.drop();
}

TEST_F(FullDisk, AReadWaitsWhileTheEngineLacksFileDescriptors) {
  for (int i = 0; i < 40; ++i)
    rig_.put("key" + std::to_string(i), std::string(60'000, 'v'));  // beyond the cache
  rig_.settle();
  rig_.disk->write_error = rig_.disk->open_error = Code::kBusy;
  rig_.disk->write_errors = 1;
  rig_.disk->open_errors = 3;
  rig_.put("more", "x");
  rig_.executor.advance(100'000'000);
  ASSERT_EQ(rig_.disk->open_errors, 2u);
  ModelQuery query;
  query.key = "key0";
  const ModelAnswer answer = rig_.range(query);
  EXPECT_EQ(answer.error, ReadError::kNone) << rig_.last_text;
  EXPECT_EQ(answer.records.size(), 1u);
  EXPECT_EQ(rig_.disk->open_errors, 0u);
}

TEST(StoreSpace, CompactedRecordsLeaveTheCache) {
  for (size_t size : {20, 1000, 100'000}) {
    StoreRig rig;
    rig.options.compaction_batch = 1000;
    ASSERT_TRUE(rig.open().ok());
    rig.put("stays", "x");
    for (int i = 0; rig.store->cache_bytes() < 500'000; ++i)
      rig.put("key" + std::to_string(i), std::string(size, 'v'));
    rig.remove("key", "kez");
    rig.compact(rig.store->revision());
    rig.settle();
    EXPECT_LE(rig.store->cache_bytes(), 128u << 10) << size;  // the two open slabs
    ModelQuery query;
    query.key = "stays";
    EXPECT_EQ(rig.range(query).records.size(), 1u);
  }
}

TEST(StoreSpace, TheSizeIsUpToDateWhenADefragmentationEnds) {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    StoreRig rig(seed);
    ASSERT_TRUE(rig.open().ok());
    for (int i = 0; i < 40; ++i) {
      rig.put("key", std::string(10'000, 'v'));
      if (i == 30) rig.settle();
    }
    ASSERT_GT(rig.store->disk_size(), 300'000u);
    rig.compact(rig.store->revision());
    std::optional<uint64_t> size;
    rig.store->compact_engine([] { return true; },
                              [&](const plugin::Status& status) {
                                EXPECT_TRUE(status.ok()) << status.text();
                                size = rig.store->disk_size() + rig.store->retained_bytes();
                              });
    rig.settle();
    EXPECT_LT(size.value_or(UINT64_MAX), 20'000u) << seed;
  }
}

TEST_F(FullDisk, AHashThatStartsOverKeepsTheOthersWaiting) {
  for (int i = 0; i < 20; ++i) rig_.put("key" + std::to_string(i), std::string(1 << 20, 'v'));  // 3 steps
  rig_.settle();
  rig_.disk->write_error = Code::kNoSpace;
  rig_.disk->write_errors = 1;
  rig_.put("more", "x");
  rig_.executor.advance(20'000'000);
  ASSERT_EQ(rig_.store->engine_state(), EngineState::kNoSpace);
  rig_.executor.hold(Lane::kEngine);
  rig_.executor.advance(5'000'000'000);
  ASSERT_EQ(rig_.executor.offloaded(Lane::kEngine), 1u) << "it is being reopened";
  std::vector<int> finished;
  bool has_second_begun = false;
  rig_.store->hash_kv(0, [&](const mvcc::Store::Hash&) { finished.push_back(1); }, {});
  const auto second_is_wanted = [&] {
    if (!std::exchange(has_second_begun, true)) {
      EXPECT_EQ(finished, std::vector{1});
    }
    return true;
  };
  rig_.store->hash_kv(
      0, [&](const mvcc::Store::Hash&) { finished.push_back(2); }, second_is_wanted);
  // The first hash takes a view of the reopened engine, which only then gets the last write and syncs it.
  rig_.executor.hold(Lane::kBulk);
  rig_.executor.run_until_idle();
  const auto run_one = [&](Lane lane) {
    rig_.executor.resume(lane);
    ASSERT_TRUE(rig_.executor.step());
    rig_.executor.hold(lane);
    rig_.executor.run_until_idle();
  };
  run_one(Lane::kEngine);
  run_one(Lane::kBulk);
  rig_.executor.resume(Lane::kEngine);
  rig_.executor.advance(30'000'000'000);
  ASSERT_EQ(rig_.synced.value, 21u);
  rig_.executor.resume(Lane::kBulk);
  rig_.settle();
  EXPECT_EQ(finished, (std::vector{1, 2}));
}

}  // namespace
}  // namespace quorate::test
