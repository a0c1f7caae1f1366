// The parts that both transports share, without a session.
#include <gtest/gtest.h>

#include "common/keep_alive.h"

namespace quorate::transport::parts_test {
namespace {

TEST(KeepAlive, PingsAQuietPeerAndThenGivesItUp) {
  plugin::TransportLimits limits;
  limits.keepalive_interval_ns = 100;
  limits.keepalive_timeout_ns = 20;
  KeepAlive keep_alive;
  keep_alive.on_read(1000);
  EXPECT_EQ(keep_alive.next_ns(limits, false), 0u);
  EXPECT_EQ(keep_alive.action(limits, true, 1099), KeepAlive::Action::kNone);
  EXPECT_EQ(keep_alive.action(limits, true, 1100), KeepAlive::Action::kPing);
  keep_alive.on_ping_sent(limits, 1100);
  EXPECT_EQ(keep_alive.action(limits, false, 1120), KeepAlive::Action::kGiveUp);
  keep_alive.on_read(1119);
  EXPECT_EQ(keep_alive.next_ns(limits, true), 1219u);
}

TEST(KeepAlive, RefusesTheThirdEarlyPingUnlessThePeerWasServed) {
  KeepAlive keep_alive;
  for (uint64_t now_ns = 0; now_ns < 3; ++now_ns) EXPECT_TRUE(keep_alive.allows_ping(10, now_ns));
  keep_alive.on_served();
  for (uint64_t now_ns = 3; now_ns < 6; ++now_ns) EXPECT_TRUE(keep_alive.allows_ping(10, now_ns));
  EXPECT_TRUE(keep_alive.allows_ping(10, 15));
  EXPECT_FALSE(keep_alive.allows_ping(10, 16));
}

}  // namespace
}  // namespace quorate::transport::parts_test
