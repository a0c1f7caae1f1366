#include "host/auth/recent_durations.h"

#include <gtest/gtest.h>

namespace quorate::host {
namespace {

TEST(RecentDurations, FollowTheMajorityOfTheLatestCallsForTwoMinutes) {
  const auto at = [](int second) { return RecentDurations::Clock::time_point(std::chrono::seconds(second)); };
  RecentDurations durations;
  EXPECT_EQ(durations.median_seconds(at(0)), 0);
  for (int i = 0; i < 100; ++i) durations.add(at(0), at(1));
  for (int i = 0; i < 2; ++i) durations.add(at(1), at(4));
  EXPECT_EQ(durations.median_seconds(at(4)), 1) << "two of five are slow";
  durations.add(at(7), at(10));
  EXPECT_EQ(durations.median_seconds(at(10)), 3);
  EXPECT_EQ(durations.median_seconds(at(130)), 3);
  EXPECT_EQ(durations.median_seconds(at(131)), 0);
}

}  // namespace
}  // namespace quorate::host
