// How a write goes through a cluster: who syncs where, and when the others hear of the commit.
#include "core/cluster/rig_test.h"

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
  uint64_t applied(size_t i) { return server(i).storage().raft->applied_index().value; }

  // What the leader's turns did while 250 clients put forty values each, one after the other.
  struct Turns {
    uint64_t most_applied = 0;  // entries, in one of them
    uint64_t proposing = 0;     // how many made its log longer
  };
  Turns serve_a_crowd(uint64_t turn_ns) {
    constexpr int kClients = 250, kPuts = 40 * kClients;  // one connection may have 256 in work
    rig.member(leader).machine->turn_ns = turn_ns;
    int begun = 0, done = 0;
    std::function<void()> next = [&] {
      if (begun++ >= kPuts) return;
      auto call = rig.client().call(rig.member(leader).client_url, "/etcdserverpb.KV/Put",
                                    api::PutRequest{.key = "key", .value = "value"});
      call->on_over = [&, call = call.get()] {
        EXPECT_TRUE(call->ok()) << call->text;
        ++done;
        next();
      };
    };
    for (int i = 0; i < kClients; ++i) next();
    Turns turns;
    uint64_t was_applied = applied(leader);
    Index last = server(leader).storage().raft->log().last().index;
    EXPECT_TRUE(runs_until([&] {
      turns.most_applied = std::max(turns.most_applied, applied(leader) - was_applied);
      was_applied = applied(leader);
      const Index now = server(leader).storage().raft->log().last().index;
      turns.proposing += std::exchange(last, now) != now;
      return done == kPuts;
    }));
    return turns;
  }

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

TEST_F(WritePath, ACrowdIsAnsweredInPartsAndComesBackInFewBatches) {
  const Turns turns = serve_a_crowd(kMillisecond);
  EXPECT_LE(turns.most_applied, 64u);
  EXPECT_LE(turns.proposing, 110u);  // a batch for each part would make 157
}

// As beside long reads: with parts of the usual size a few thousand puts a second would be all.
TEST_F(WritePath, ThePartsGrowWhereTurnsAreLong) {
  EXPECT_GT(serve_a_crowd(30 * kMillisecond).most_applied, 128u);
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
  for (size_t i = 0; i < 3; ++i)
    EXPECT_LT(server(i).storage().raft->log().bytes(), 3'000'000u) << "member " << i;
  const Index has = server(other).storage().raft->durable_index();
  rig.kill(other);
  write_6_mb();
  for (size_t i : {leader, follower})
    EXPECT_LE(server(i).storage().raft->log().base().index, has) << "member " << i;
}

}  // namespace
}  // namespace quorate::test
