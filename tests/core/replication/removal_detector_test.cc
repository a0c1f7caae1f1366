// Which reports RemovalDetector believes.
#include "fixture.h"

namespace quorate::server {
namespace {

class RemovalDetectorTest : public ComponentTest {
 protected:
  void run_for(uint64_t ns) {
    executor.advance(ns);
    detector.tick();
  }
  bool is_removed = false;
  RemovalDetector detector{
      {executor.clock(), log.get(), raft, data->state.membership, [this] { is_removed = true; }}};
};

TEST_F(RemovalDetectorTest, AMajorityOfTheOthersIsBelieved) {
  for (int i = 0; i < 2; ++i) detector.on_report(other, false, 0);
  EXPECT_FALSE(is_removed);
  detector.on_report(third, false, 0);
  EXPECT_TRUE(is_removed);
}

TEST_F(RemovalDetectorTest, OneMemberIsBelievedAfterAMinuteWithoutALeader) {
  detector.on_report(other, false, 60 * kSec);
  EXPECT_FALSE(is_removed);
  detector.on_report(other, false, 61 * kSec);
  EXPECT_TRUE(is_removed);
}

TEST_F(RemovalDetectorTest, AVoterWithALeaderIgnoresReports) {
  follow();
  for (const MemberId from : {other, third}) detector.on_report(from, true, 0);
  EXPECT_FALSE(is_removed || detector.is_superseded());
}

TEST_F(RemovalDetectorTest, AForcedClusterWithAllDataSupersedesThisMember) {
  detector.on_report(other, true, 0);
  run_for(kSec);
  EXPECT_TRUE(detector.is_superseded());
  EXPECT_FALSE(is_removed);
  run_for(kSec);
  EXPECT_TRUE(is_removed);
}

TEST_F(RemovalDetectorTest, APeerThatHasHadALeaderOverrulesAForcedCluster) {
  detector.on_report(other, true, 0);
  detector.on_peer_had_leader();
  detector.on_report(other, true, 0);
  run_for(10 * kSec);
  EXPECT_FALSE(is_removed || detector.is_superseded());
}

}  // namespace
}  // namespace quorate::server
