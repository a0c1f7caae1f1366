// How a write goes through a cluster: who syncs where, and when the others hear of the commit.
#include "cluster/rig_test.h"

namespace quorate::test {
namespace {

constexpr uint64_t kMillisecond = 1'000'000;

class WritePath : public RigTest {
 protected:
  void SetUp() override {
    start_all();
    ASSERT_TRUE(put(rig.leader(), "key", "first"));
    leader = rig.leader();
  }
  uint64_t applied(size_t i) { return server(i).raft().applied_index().value; }
  size_t leader = 0;
};

TEST_F(WritePath, AFollowerSyncsWithoutAHelperThread) {
  for (size_t i = 0; i < 3; ++i) {
    if (i != leader) rig.member(i).machine->hold(Lane::kWal);
  }
  EXPECT_TRUE(put(leader, "key", "second")) << rig.logs();
  EXPECT_EQ(rig.leader(), leader);
}

// Without another write that would carry it, and long before the next heartbeat.
TEST_F(WritePath, TheOthersApplyTheLastWriteSoon) {
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(put(leader, "key", std::to_string(i)));
    const uint64_t index = applied(leader);
    rig.time.run_for(4 * kMillisecond);
    for (size_t member = 0; member < 3; ++member) EXPECT_EQ(applied(member), index) << "member " << member;
  }
}

// The same for who waits there: it is told at once.
TEST_F(WritePath, AWriteThroughAFollowerWaitsForNoTimer) {
  const size_t follower = (leader + 1) % 3;
  rig.net.min_delay_ns = rig.net.max_delay_ns = 10'000;
  for (int i = 0; i < 20; ++i) {
    rig.time.run_for(7 * kMillisecond);
    const uint64_t began = rig.time.now();
    ASSERT_TRUE(put(follower, "key", std::to_string(i)));
    EXPECT_LT(rig.time.now() - began, kMillisecond) << "write " << i;
  }
}

// Also a follower keeps what another one lacks: it may lead next.
TEST_F(WritePath, WhatEveryMemberHasLeavesMemory) {
  const size_t follower = (leader + 1) % 3, other = (leader + 2) % 3;
  const auto write_6_mb = [&] {
    for (int i = 0; i < 200; ++i) {
      ASSERT_TRUE(put(leader, "key", std::string(30'000, 'v')));
      rig.time.run_for(10 * kMillisecond);
    }
  };
  write_6_mb();
  for (size_t i = 0; i < 3; ++i) EXPECT_LT(server(i).raft().log().bytes(), 3'000'000u) << "member " << i;
  const Index has = server(other).raft().durable_index();
  rig.kill(other);
  write_6_mb();
  for (size_t i : {leader, follower}) EXPECT_LE(server(i).raft().log().base().index, has) << "member " << i;
}

}  // namespace
}  // namespace quorate::test
