// When the store calls an engine's SpaceReclaimer.
#include <gtest/gtest.h>

#include "support/mvcc/store_rig.h"

namespace quorate::test {
namespace {

using mvcc::ReclaimTimer;

class ReclaimTimerTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.open().ok());
    rig_.disk->has_reclaimer = true;
    rig_.put("key", std::string(10'000, 'v'));
    rig_.settle();
    rig_.disk->reclaim_calls.clear();
  }
  // Returns the live bytes that the engine was notified of meanwhile.
  std::vector<uint64_t> run(uint64_t ns) {
    constexpr uint64_t kTick = ReclaimTimer::kIntervalNs / 10;
    for (uint64_t passed = 0; passed < ns; passed += kTick) rig_.executor.advance(kTick);
    return std::exchange(rig_.disk->reclaim_calls, {});
  }

  StoreRig rig_;
};

TEST_F(ReclaimTimerTest, AnIdleStoreReportsWhatCompactionLeft) {
  EXPECT_EQ(run(3 * ReclaimTimer::kIntervalNs), std::vector<uint64_t>(3, rig_.store->logical_size()));
  rig_.put("key", "small");
  rig_.compact(rig_.store->revision());
  EXPECT_LT(run(3 * ReclaimTimer::kIntervalNs).at(2), 100u);
}

TEST_F(ReclaimTimerTest, StepsFollowEachOtherWithoutAPause) {
  rig_.disk->reclaim_steps = 20;
  EXPECT_EQ(run(ReclaimTimer::kIntervalNs).size(), 21u);
}

// The write-ahead log recycles its segments there.
TEST_F(ReclaimTimerTest, StepsDoNotRunOnTheBulkLane) {
  rig_.executor.hold(Lane::kBulk);
  EXPECT_FALSE(run(2 * ReclaimTimer::kIntervalNs).empty());
  rig_.executor.resume(Lane::kBulk);
}

TEST_F(ReclaimTimerTest, AnErrorIsRetriedLater) {
  rig_.disk->reclaim_error = plugin::Code::kNoSpace;
  EXPECT_EQ(run(ReclaimTimer::kRetryNs - ReclaimTimer::kIntervalNs).size(), 1u);
  EXPECT_EQ(run(3 * ReclaimTimer::kIntervalNs).size(), 1u);
}

}  // namespace
}  // namespace quorate::test
