#include "host/auth/failure_streak.h"

#include <gtest/gtest.h>

namespace quorate::host {
namespace {

FailureStreak::Clock::time_point at_second(int second) {
  return FailureStreak::Clock::time_point(std::chrono::seconds(second));
}

TEST(FailureStreak, SpansTheErrorsSinceTheLastSuccess) {
  FailureStreak streak;
  streak.on_error(at_second(0));
  EXPECT_EQ(streak.seconds(at_second(30)), 0) << "one error is no streak";
  streak.on_error(at_second(40));
  EXPECT_EQ(streak.seconds(at_second(41)), 40);
  streak.on_success();
  EXPECT_EQ(streak.seconds(at_second(42)), 0);
  streak.on_error(at_second(43));
  streak.on_error(at_second(45));
  EXPECT_EQ(streak.seconds(at_second(45)), 2);
}

TEST(FailureStreak, EndsTwoMinutesAfterItsLastError) {
  FailureStreak streak;
  streak.on_error(at_second(0));
  streak.on_error(at_second(40));
  EXPECT_EQ(streak.seconds(at_second(160)), 40);
  EXPECT_EQ(streak.seconds(at_second(161)), 0);
  streak.on_error(at_second(161));
  EXPECT_EQ(streak.seconds(at_second(161)), 0);
}

}  // namespace
}  // namespace quorate::host
