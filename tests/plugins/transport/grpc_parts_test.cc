// The parts of a gRPC session, without one.
#include <gtest/gtest.h>

#include "transport-grpc/flood_guard.h"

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

}  // namespace
}  // namespace quorate::grpc::parts_test
