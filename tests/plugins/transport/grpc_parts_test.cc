// The parts of a gRPC session, without one.
#include <gtest/gtest.h>

#include "transport-grpc/flood_guard.h"
#include "transport-grpc/frame_tracker.h"

namespace quorate::grpc::parts_test {
namespace {

TEST(FloodGuard, CountsOnlyResetsThatDiscardNewWork) {
  constexpr uint64_t kNowNs = 5'000'000'000;
  Options options;
  options.reset_burst = 1;
  options.reset_rate = 0;
  FloodGuard guard(options);
  EXPECT_EQ(guard.on_reset_of_open_call(false, kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset_of_open_call(true, kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset_of_open_call(false, 0, kNowNs), nullptr);
  EXPECT_STREQ(guard.on_reset_of_ended_call(kNowNs, kNowNs), "too_many_resets");
  guard.on_call_completed();
  EXPECT_EQ(guard.on_reset_of_ended_call(kNowNs, kNowNs), nullptr);
  EXPECT_EQ(guard.on_reset(kNowNs), nullptr);
  EXPECT_NE(guard.on_reset(kNowNs), nullptr);
}

TEST(FloodGuard, LetsProgressPayForNoise) {
  Options options;
  options.noise_burst = 10;
  options.noise_rate = 0;
  FloodGuard guard(options);
  EXPECT_EQ(guard.on_noise(10, 1), nullptr);
  guard.on_progress(2);
  EXPECT_EQ(guard.on_noise(2, 1), nullptr);
  EXPECT_STREQ(guard.on_noise(1, 1), "too_many_useless_frames");
}

TEST(FrameTracker, CountsBytesThatNoFrameExplains) {
  FrameTracker frames;
  frames.expect_preface(24);
  frames.on_frame(100, false, false);
  EXPECT_EQ(frames.on_fed(24 + 109 + 8), 0u);
  EXPECT_EQ(frames.on_fed(1 + 18), 3u);
  frames.expect_late(90);
  EXPECT_EQ(frames.on_fed(99), 1u);
}

TEST(FrameTracker, KnowsAnOpenHeaderBlock) {
  FrameTracker frames;
  frames.on_frame(100, true, false);
  frames.on_fed(109);
  EXPECT_EQ(frames.open_block_bytes(), 100u);
  frames.on_frame(50, true, true);
  frames.on_fed(58);
  EXPECT_EQ(frames.open_block_bytes(), 150u);
  frames.on_fed(1);
  EXPECT_FALSE(frames.is_inside_block());
}

}  // namespace
}  // namespace quorate::grpc::parts_test
