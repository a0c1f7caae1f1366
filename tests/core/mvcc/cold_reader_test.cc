// Rounds of look-ups that run beside each other.
#include <gtest/gtest.h>

#include "base/buggify.h"
#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

class ColdRounds : public testing::Test {
 protected:
  ~ColdRounds() override { buggify_decides = nullptr; }
  void SetUp() override {
    rig_.options.cache_bytes = 0;
    ASSERT_TRUE(rig_.open().ok());
    for (int i = 0; i < 200; ++i) rig_.put("k" + std::to_string(i), "value");
    rig_.settle();
    rig_.executor.hold(Lane::kRead);
  }
  void TearDown() override { EXPECT_GT(rig_.disk->multi_gets, 0u); }
  void list() {
    rig_.store->range({.interval = api::Interval::all()},
                      [this](const mvcc::RangeResult& result) { results_.push_back(result.error); });
    rig_.executor.run_until_idle();
  }
  void finish_one_round() {
    rig_.executor.resume(Lane::kRead);
    const size_t before = rig_.executor.offloaded(Lane::kRead);
    while (before != 0 && rig_.executor.offloaded(Lane::kRead) == before) rig_.executor.step();
    rig_.executor.hold(Lane::kRead);
    rig_.executor.advance(10'000'000);
  }

  StoreRig rig_;
  std::vector<ReadError> results_;
};

TEST_F(ColdRounds, AreNotSplitWhileReadsAreQuick) {
  for (size_t i = 1; i <= 3; ++i) {
    list();
    finish_one_round();
    EXPECT_EQ(results_.size(), i);
  }
}

TEST_F(ColdRounds, OneThatFailsFailsItsRequestAndIsNoDamage) {
  buggify_decides = [](const char* site, uint32_t) {
    return std::string_view(site).ends_with("read is split");
  };
  list();
  for (int i = 0; i < 20; ++i) {
    rig_.disk->no_views = i == 2;
    finish_one_round();
  }
  EXPECT_EQ(results_, std::vector{ReadError::kEngine});
  EXPECT_TRUE(rig_.damage.empty());
}

TEST_F(ColdRounds, OutlastManyExpiredViewsButNotEndlessOnes) {
  rig_.executor.resume(Lane::kRead);
  for (const int views : {50, 1'000'000}) {
    rig_.disk->views_to_expire = views;
    list();
    rig_.executor.advance(6'000'000'000);
  }
  EXPECT_EQ(results_, (std::vector{ReadError::kNone, ReadError::kEngine}));
}

TEST_F(ColdRounds, ThatOverlapDoNotKeepAFailedEngineFromReopening) {
  for (int i = 0; i < 2; ++i) list();
  rig_.disk->write_error = plugin::Code::kIo;
  rig_.disk->write_errors = 1;
  rig_.put("more", "x");
  for (int i = 0; i < 48; ++i) {
    list();
    finish_one_round();
  }
  EXPECT_EQ(rig_.states, (std::vector{EngineState::kRecovering, EngineState::kHealthy}));
  for (int i = 0; i < 100; ++i) finish_one_round();
  EXPECT_EQ(results_, std::vector(50, ReadError::kNone));
}

TEST(ReadPace, FollowsTheDeviceAndIgnoresOnePreemption) {
  mvcc::ReadPace pace;
  pace.observe(64, 256'000, 1'000'000);
  pace.observe(64, 256'000, 500'000'000);
  EXPECT_FALSE(pace.reads_wait());
  pace.observe(20, 80'000, 20'000'000);
  EXPECT_TRUE(pace.reads_wait());
  EXPECT_EQ(pace.keys_within(5'000'000), 5U);
  for (int i = 0; i < 8; ++i) pace.observe(8, 8'000'000, 8'000'000);  // large values from the page cache
  EXPECT_FALSE(pace.reads_wait());
}

}  // namespace
}  // namespace quorate::test
