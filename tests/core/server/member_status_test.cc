#include "server/member/member_status.h"

#include <gtest/gtest.h>

namespace quorate::server {
namespace {

TEST(MemberStatus, OnlyASnapshotEndsARebuild) {
  MemberStatus status;
  status.on_states_differ();
  status.begin_rebuild();
  EXPECT_DEATH(status.on_states_agree(), "only a snapshot");
  EXPECT_DEATH(status.on_states_differ(), "stays invalid");
  status.on_snapshot_installed();
  EXPECT_TRUE(status.is_state_good());
}

TEST(MemberStatus, ADeferredRepairLeavesTheStateGood) {
  MemberStatus status;
  status.defer_repair("revision 7");
  EXPECT_TRUE(status.is_state_good());
  EXPECT_EQ(status.end_deferred_repair(), "revision 7");
  EXPECT_EQ(status.known_damage(), "");
}

TEST(MemberStatus, AStopAndAFailureBothHalt) {
  MemberStatus stopped, failed;
  stopped.begin_stop();
  failed.fail();
  EXPECT_TRUE(stopped.is_halted() && !stopped.has_failed());
  EXPECT_TRUE(failed.is_halted() && !failed.is_stopping());
  EXPECT_DEATH(stopped.begin_join(), "does not join");
}

}  // namespace
}  // namespace quorate::server
