// A member that comes back on an earlier state of its disk elects nobody who lacks what it has promised.
#include "cluster/rig_test.h"

namespace quorate::test {
namespace {

class SetBackTest : public RigTest {};

// After a loss of power the one who remembers takes the new process for a second one at first.
TEST_F(SetBackTest, WhoIsRefusedDoesNotVoteYet) {
  start_all();
  ASSERT_TRUE(put(0, "a", "1"));
  rig.time.run_for(kSecond);
  const size_t one = rig.leader(), other = (one + 1) % 3, dead = (one + 2) % 3;
  const auto old = rig.member(one).files->clone();
  rig.kill(dead);
  ASSERT_TRUE(put(one, "a", "2"));
  rig.power_cut(one, PowerCut::keep_all());
  old->power_cut(PowerCut::keep_all());
  rig.set_disk(one, old);
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(kSecond + kSecond / 20);
  raft::RaftCore& core = server(one).raft();
  const Term next = core.term() + 1;
  core.step(MemberId(server(other).membership().self),
            raft::VoteRequest{next, core.log().last().index, core.log().last().term, true});
  EXPECT_EQ(core.hard_state().vote, MemberId()) << rig.logs();
  EXPECT_EQ(get(other, "a"), "2") << last_text << rig.logs();
}

// The leader, to which it has acknowledged, is gone. The third member has missed the last put, and knows from
// heartbeats what everybody had before.
TEST_F(SetBackTest, AFollowerNoticesThatAnotherWasSetBack) {
  start_all();
  ASSERT_TRUE(put(0, "a", "1"));
  const size_t leader = rig.leader(), one = (leader + 1) % 3, third = (leader + 2) % 3;
  const auto old = rig.member(one).files->clone();
  ASSERT_TRUE(put(leader, "a", "2"));
  rig.time.run_for(kSecond / 2);
  rig.net.block(rig.member(leader).name, rig.member(third).name);
  ASSERT_TRUE(put(leader, "a", "3"));
  rig.power_cut(leader, PowerCut::keep_all());
  rig.net.reset(rig.member(leader).name, rig.member(third).name);
  rig.kill(one);
  old->power_cut(PowerCut::keep_all());
  rig.set_disk(one, old);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_FALSE(runs_until([&] { return rig.leader() != rig.size(); })) << rig.logs();
  rig.net.unblock_all();
  ASSERT_TRUE(rig.start(leader).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(one, "a"), "3") << last_text;
}

// A leader and one follower have committed a put, and the leader comes back without it (simulator, seed
// 3974). The parameter says which follower has missed it: one of them is the first to campaign.
class SetBackLeaderTest : public RigTest, public testing::WithParamInterface<size_t> {
 protected:
  void SetUp() override {
    start_all();
    ASSERT_TRUE(put(0, "a", "1"));
    rig.time.run_for(kSecond);
    const size_t leader = rig.leader();
    lacks = (leader + GetParam()) % 3;
    has = 3 - leader - lacks;
    const auto old = rig.member(leader).files->clone();
    rig.kill(lacks);
    ASSERT_TRUE(put(leader, "a", "2"));
    rig.kill(leader);
    old->power_cut(PowerCut::keep_all());
    rig.set_disk(leader, old);
    rig.time.run_for(kSecond / 2);
    ASSERT_TRUE(rig.start(leader).ok());
    ASSERT_TRUE(rig.start(lacks).ok());
  }
  size_t has = 0, lacks = 0;
};
INSTANTIATE_TEST_SUITE_P(Follower, SetBackLeaderTest, testing::Values(1, 2));

TEST_P(SetBackLeaderTest, ElectsWhoHasWhatItCommitted) {
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(lacks, "a"), "2") << last_text << rig.logs();
}

// For all it knows it had never synced that entry: then two of three must go on.
TEST_P(SetBackLeaderTest, DoesNotWaitForEver) {
  rig.time.run_for(kSecond / 50);
  rig.kill(has);
  rig.time.run_for(3 * kSecond);
  EXPECT_EQ(rig.leader(), rig.size()) << rig.logs();
  EXPECT_TRUE(runs_until([&] { return rig.leader() != rig.size(); }, 6 * kSecond)) << rig.logs();
}

// It has been told what it has forgotten, and is killed before it has that again, with the only one who
// knows.
TEST_F(SetBackTest, WhoWasSetBackKnowsThatAfterTheNextCrash) {
  start_all();
  ASSERT_TRUE(put(0, "a", "1"));
  rig.time.run_for(kSecond);
  const size_t leader = rig.leader(), one = (leader + 1) % 3, dead = (leader + 2) % 3;
  const auto old = rig.member(one).files->clone();
  rig.kill(dead);
  const std::string value(50'000, 'v');
  for (const char* key : {"b", "c", "d", "a"}) ASSERT_TRUE(put(leader, key, value)) << last_text;
  rig.power_cut(one, PowerCut::keep_all());
  old->power_cut(PowerCut::keep_all());
  rig.set_disk(one, old);
  auto& way = rig.net.direction(rig.member(leader).name, rig.member(one).name);
  way.bytes_per_second = 20'000;
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return server(one).cluster().promises().owes(); }, 5 * kSecond)) << rig.logs();
  rig.time.run_for(kSecond / 50);
  rig.kill(one);
  rig.kill(leader);
  way.bytes_per_second = 0;

  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(rig.start(dead).ok());
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(rig.leader(), rig.size()) << "two that do not know it all have elected one\n" << rig.logs();
  ASSERT_TRUE(rig.start(leader).ok());
  EXPECT_EQ(get(dead, "a"), value) << last_text << rig.logs();
  EXPECT_TRUE(runs_until([&] { return !server(one).cluster().promises().owes(); }, 5 * kSecond))
      << rig.logs();
}

// It had acknowledged entries that only a minority ever had: a leader of a later term shows that.
TEST_F(SetBackTest, WhatALaterLeaderLacksWasNeverCommitted) {
  start_all();
  ASSERT_TRUE(put(0, "a", "1"));
  const size_t leader = rig.leader(), one = (leader + 1) % 3;
  raft::RaftCore& core = server(one).raft();
  server::Promises promises;
  const peer::Promised known{core.term(), Index(core.log().last().index.value + 1000)};
  ASSERT_TRUE(promises.compare(known, core));
  rig.time.run_for(kSecond);
  EXPECT_FALSE(promises.may_vote(core, rig.time.now()));
  rig.kill(leader);
  EXPECT_TRUE(runs_until([&] { return promises.may_vote(core, rig.time.now()); }, 5 * kSecond)) << rig.logs();
  EXPECT_GT(core.term(), known.term);
  EXPECT_FALSE(promises.compare(known, core)) << "and nobody calls it forgotten again";
}

}  // namespace
}  // namespace quorate::test
