// When a receiver pings. That a snapshot arrives over a slow way by it: tests/core/cluster.
#include <gtest/gtest.h>

#include "quorate/plugin/transport_support.h"

namespace quorate::plugin {
namespace {

// In ten seconds, in which so much comes ten times a second.
int pings(uint64_t bytes, bool answers, uint64_t min_time_ns = 0) {
  constexpr uint64_t kSecond = 1'000'000'000;
  TransportLimits limits;
  limits.keepalive_interval_ns = kSecond;
  limits.keepalive_min_time_ns = min_time_ns;
  SignOfLife sign;
  int count = 0;
  for (uint64_t now = 0; now < 10 * kSecond; now += kSecond / 10) {
    sign.heard(bytes);
    const bool due = sign.is_due(limits, now);
    count += due;
    if (due || answers) sign.sent();
  }
  return count;
}

TEST(SignOfLife, IsGivenByWhoHearsMuchAndSaysNothing) {
  EXPECT_EQ(pings(1500, false), 10);
  EXPECT_EQ(pings(1500, true), 0);
  EXPECT_EQ(pings(1500, false, 1), 0) << "where pings are limited";
}

// Else a connection lives on that swallows all that is sent on it (simulator, seed 1058164).
TEST(SignOfLife, IsNotGivenForALittle) { EXPECT_EQ(pings(100, false), 0); }

}  // namespace
}  // namespace quorate::plugin
