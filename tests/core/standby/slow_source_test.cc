// A source whose responses always take longer than a standby's first timeout.
#include "core/standby/fixture.h"

namespace quorate::test {
namespace {

TEST_F(Standby, FollowsASourceWhoseLoginsAreSlow) {
  enable_auth();
  start_standby();
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  const int64_t revision = put(kSource, "k1");
  ASSERT_NE(revision, 0) << error;
  // A login needs a commit.
  for (size_t i = kSource; i < kStandby; ++i) rig.member(i).disk.slow_sync_ns = 3100 * kMillisecond;
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_TRUE(wait([&] { return replica(kStandby).state().store().revision() == revision; }, 120 * kSecond));
}

}  // namespace
}  // namespace quorate::test
