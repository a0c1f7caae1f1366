// A member that comes back on an earlier state of its disk elects nobody who lacks what it has promised.
#include "core/cluster/rig_test.h"
#include "support/log_texts.h"

namespace quorate::test {
namespace {

class SetBackTest : public RigTest {
 protected:
  // Until all have a first put, and know that of each other.
  void SetUp() override {
    start_all();
    ASSERT_TRUE(put(0, "a", "1"));
    rig.time.run_for(kSecond);
    leader = rig.leader();
    one = (leader + 1) % 3;
    third = (leader + 2) % 3;
  }
  using Disk = plugin::Ref<FaultFiles>;
  Disk copy_of(size_t i) { return rig.member(i).files->clone(); }
  // REQUIRES: the member does not run.
  void restore(size_t i, const Disk& old) {
    old->power_cut(PowerCut::keep_all());
    rig.set_disk(i, old);
  }
  void put_and_wait(std::string_view value) {
    ASSERT_TRUE(put(leader, "a", value)) << last_text;
    rig.time.run_for(3 * kSecond);
  }
  void kill_all() {
    for (size_t i = 0; i < rig.size(); ++i) rig.kill(i);
  }
  void cut_off(size_t i) {
    for (const size_t other : {(i + 1) % 3, (i + 2) % 3}) {
      rig.net.block(rig.member(i).name, rig.member(other).name);
      rig.net.block(rig.member(other).name, rig.member(i).name);
      rig.net.reset(rig.member(i).name, rig.member(other).name);
    }
  }
  bool elects() {
    return runs_until([&] { return rig.leader() != rig.size(); });
  }
  size_t leader = 0, one = 0, third = 0;
};

// After a loss of power the one who remembers takes the new process for a second one at first.
TEST_F(SetBackTest, WhoIsRefusedDoesNotVoteYet) {
  const Disk old = copy_of(leader);
  rig.kill(third);
  ASSERT_TRUE(put(leader, "a", "2"));
  rig.power_cut(leader, PowerCut::keep_all());
  restore(leader, old);
  ASSERT_TRUE(rig.start(leader).ok());
  rig.time.run_for(kSecond + kSecond / 20);
  raft::RaftCore& core = *server(leader).storage().raft;
  const Term next = core.term() + 1;
  core.step(MemberId(server(one).state().membership.self),
            raft::VoteRequest{next, core.log().last().index, core.log().last().term, true});
  EXPECT_EQ(core.hard_state().vote, MemberId()) << rig.logs();
  EXPECT_EQ(get(one, "a"), "2") << last_text << rig.logs();
}

// The leader, to which it has acknowledged, is gone. The third member has missed the last put, and knows from
// heartbeats what everybody had before.
TEST_F(SetBackTest, AFollowerNoticesThatAnotherWasSetBack) {
  const Disk old = copy_of(one);
  ASSERT_TRUE(put(leader, "a", "2"));
  rig.time.run_for(kSecond / 2);
  rig.net.block(rig.member(leader).name, rig.member(third).name);
  ASSERT_TRUE(put(leader, "a", "3"));
  rig.power_cut(leader, PowerCut::keep_all());
  rig.net.reset(rig.member(leader).name, rig.member(third).name);
  rig.kill(one);
  restore(one, old);
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_FALSE(elects()) << rig.logs();
  rig.net.unblock_all();
  ASSERT_TRUE(rig.start(leader).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(one, "a"), "3") << last_text;
}

// The third member misses the last put, and the only other one who has that stays away at first.
TEST_F(SetBackTest, ItIsNoticedAfterARestartOfAll) {
  for (const bool of_leader : {false, true}) {
    const size_t restored = of_leader ? leader : one, away = of_leader ? one : leader;
    const Disk old = copy_of(restored);
    put_and_wait("2");
    rig.kill(third);
    ASSERT_TRUE(put(leader, "a", "3"));
    rig.kill(leader);
    rig.kill(one);
    restore(restored, old);
    ASSERT_TRUE(rig.start(restored).ok() && rig.start(third).ok());
    ASSERT_FALSE(elects()) << rig.logs();
    EXPECT_TRUE(server(restored).replication().vote_guard->is_recovering());
    ASSERT_TRUE(rig.start(away).ok() && rig.run_until_ready()) << rig.logs();
    EXPECT_EQ(get(restored, "a"), "3") << last_text;
    leader = rig.leader();
    one = (leader + 1) % 3;
    third = (leader + 2) % 3;
  }
}

// The image is taken while the member is stopped. The third sees it run again, and leaves before any put.
TEST_F(SetBackTest, AnImageFromBeforeAStartIsNoticedThoughNobodyWrote) {
  ASSERT_TRUE(rig.stop(one));
  const Disk old = copy_of(one);
  ASSERT_TRUE(rig.start(one).ok() && rig.run_until_ready());
  rig.time.run_for(kSecond / 4);
  ASSERT_TRUE(rig.stop(third));
  ASSERT_TRUE(put(leader, "a", "2"));
  rig.kill(leader);
  rig.kill(one);
  restore(one, old);
  ASSERT_TRUE(rig.start(one).ok() && rig.start(third).ok());
  ASSERT_FALSE(elects()) << rig.logs();
  ASSERT_TRUE(rig.start(leader).ok() && rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(one, "a"), "2") << last_text;
}

// Two of them were set back, as the third knows. None of them is missing, so the latest copy is all there is.
TEST_F(SetBackTest, CopiesOfDifferentTimesGoOnFromTheLatest) {
  std::vector<Disk> copies;
  for (size_t i = 0; i < rig.size(); ++i) {
    put_and_wait("before copy " + std::to_string(i));
    copies.push_back(copy_of(i));
  }
  put_and_wait("in no copy");
  kill_all();
  for (size_t i = 0; i < rig.size(); ++i) restore(i, copies[i]);
  ASSERT_TRUE(rig.start(0).ok() && rig.start(2).ok());
  ASSERT_FALSE(elects()) << "the one that is missing may have more\n" << rig.logs();
  ASSERT_TRUE(rig.start(1).ok() && rig.run_until_ready()) << rig.logs();
  for (size_t i = 0; i < rig.size(); ++i) EXPECT_EQ(get(i, "a", true), "before copy 2") << last_text;
}

// The cluster is restored and goes on, but for one member that keeps the disk of before: both histories have
// the same terms and indexes.
TEST_F(SetBackTest, NothingOfAnotherHistoryIsServed) {
  const std::vector<Disk> copies = {copy_of(0), copy_of(1), copy_of(2)};
  std::vector<Disk> others;
  for (const char* value : {"forgotten", "kept"}) {
    kill_all();
    for (size_t i = 0; i < rig.size(); ++i) restore(i, copies[i]->clone());
    start_all();
    leader = rig.leader();
    put_and_wait(value);
    if (others.empty()) others = {copy_of(0), copy_of(1), copy_of(2)};
  }
  one = (leader + 1) % 3;
  rig.kill(one);
  restore(one, others[one]);
  ASSERT_TRUE(rig.start(one).ok());
  std::string value;
  for (int tries = 0; tries < 10'000 && value.empty(); ++tries) value = get(one, "a", true);
  EXPECT_EQ(value, "kept") << last_text << rig.logs();
  EXPECT_NE(rig.logs().find("a majority of the members holds another state"), std::string::npos)
      << rig.logs();
}

// All start at once, one with the state of another history. The two that agree hear of each other last.
TEST_F(SetBackTest, TheMajorityServesThoughItsAnswerIsLate) {
  const std::vector<Disk> copies = {copy_of(0), copy_of(1), copy_of(2)};
  std::vector<Disk> kept, others;
  for (std::vector<Disk>* disks : {&others, &kept}) {
    kill_all();
    for (size_t i = 0; i < rig.size(); ++i) restore(i, copies[i]->clone());
    start_all();
    leader = rig.leader();
    put_and_wait(disks == &kept ? "kept" : "other");
    *disks = {copy_of(0), copy_of(1), copy_of(2)};
  }
  kill_all();
  for (size_t i = 0; i < rig.size(); ++i) restore(i, i == 2 ? others[i] : kept[i]);
  ASSERT_TRUE(rig.start(0).ok() && rig.start(2).ok() && elects());
  rig.time.run_for(kSecond / 2);
  ASSERT_TRUE(rig.start(1).ok() && rig.run_until_ready()) << rig.logs();
  for (size_t i = 0; i < rig.size(); ++i) EXPECT_EQ(get(i, "a"), "kept") << last_text;
  EXPECT_EQ(rig.logs().find(kLogNoMajorityAgrees), std::string::npos) << rig.logs();
}

// An image of a disk comes back while the only one who knows more is away, and puts are lost. That one
// returns, from a crash or from behind a partition, with fewer entries than the others have by now, as many,
// or more: theirs are a leader's first, two of their starts, and a put. Nobody writes afterwards.
class LossTest : public SetBackTest, public testing::WithParamInterface<std::tuple<bool, int>> {};
INSTANTIATE_TEST_SUITE_P(CrashesAndPuts, LossTest,
                         testing::Combine(testing::Bool(), testing::Values(1, 3, 4, 5, 20)));

TEST_P(LossTest, WhoHasWhatTheClusterLostSaysSoAndTakesItsState) {
  const auto [crashes, puts] = GetParam();
  rig.kill(third);
  const Disk old = copy_of(one);
  for (int i = 0; i < puts; ++i) ASSERT_TRUE(put(leader, "a", "lost"));
  rig.time.run_for(2 * kSecond);
  if (crashes) rig.kill(leader);
  cut_off(leader);
  rig.kill(one);
  restore(one, old);
  ASSERT_TRUE(rig.start(one).ok() && rig.start(third).ok());
  rig.time.run_for(10 * kSecond);
  ASSERT_TRUE(put(one, "b", "1")) << last_text << rig.logs();
  rig.net.unblock_all();
  ASSERT_TRUE(!crashes || rig.start(leader).ok());
  ASSERT_TRUE(runs_until([&] { return !server(leader).status().is_state_good(); })) << rig.logs();
  EXPECT_NE(get(leader, "a", true), "lost");
  rig.time.run_for(5 * kSecond);
  EXPECT_EQ(get(leader, "a"), "1") << last_text << rig.logs();
  // Where it has less than the leader, the comparison of states may bring a snapshot before any entry comes.
  const auto said = [&](const char* text) { return rig.logs().find(text) != std::string::npos; };
  EXPECT_TRUE(said("acknowledged writes may be lost") || (puts < 4 && said("holds another state")))
      << rig.logs();
}

// Files that were copied, one by one, show that by themselves.
class CopyTest : public SetBackTest {
 protected:
  static constexpr const char* kStamp = "/data/member/wal/stamp";
  void restore_files(size_t i, const Disk& old) {
    restore(i, old);
    old->copy_in_place();
  }
  bool in_doubt(size_t i) { return server(i).replication().vote_guard->is_unchecked_copy(); }
  // `third` leaves when the copy is made, and so knows no more than that. Nobody runs afterwards.
  void lose_a_put() {
    rig.kill(third);
    const Disk old = copy_of(one);
    ASSERT_TRUE(put(leader, "a", "2"));
    rig.kill(leader);
    rig.kill(one);
    restore_files(one, old);
  }
};

TEST_F(CopyTest, DoesNotVoteThoughNobodyRemembersMore) {
  lose_a_put();
  for (int starts = 0; starts < 2; ++starts) {
    ASSERT_TRUE(rig.start(one).ok() && rig.start(third).ok());
    ASSERT_FALSE(elects()) << rig.logs();
    rig.kill(one);
    rig.kill(third);
  }
  EXPECT_NE(rig.logs().find(std::string("delete ") + kStamp), std::string::npos) << rig.logs();
  start_all();
  EXPECT_EQ(get(one, "a"), "2") << last_text;
}

// Files that are written over keep their time of birth: the stamp must be another one by then.
TEST_F(CopyTest, TheStampIsMadeAnewWhenTheLogGrowsAndOnlyThen) {
  const auto stamp = [&] { return rig.member(one).files->get(kStamp); };
  const std::string before = stamp();
  rig.time.run_for(5 * kSecond);
  EXPECT_EQ(stamp(), before);
  ASSERT_TRUE(put(leader, "a", "2"));
  rig.time.run_for(kSecond / 100);
  EXPECT_NE(stamp(), before);
}

// The others have elected one with its vote, and written. The leader of before knows nothing of that.
TEST_F(CopyTest, DoesNotFollowALeaderThatIsOver) {
  const Disk old = copy_of(one);
  rig.member(leader).machine->pause();
  cut_off(leader);
  ASSERT_TRUE(put(third, "a", "2")) << last_text;
  rig.kill(third);
  rig.kill(one);
  restore_files(one, old);
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(5 * kSecond);
  rig.net.unblock_all();
  rig.member(leader).machine->resume();
  EXPECT_FALSE(put(leader, "b", "of another history"));
  EXPECT_TRUE(in_doubt(one));
  ASSERT_TRUE(rig.start(third).ok() && rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(one, "a"), "2") << last_text;
}

// Whenever its timer may end: with the vote of the one that is behind it would win (simulator, seed 1104056).
TEST_F(CopyTest, NeverCampaignsWithLessThanTheLongestLog) {
  lose_a_put();
  rig.start_all();
  ASSERT_TRUE(runs_until([&] { return in_doubt(one); }));
  raft::RaftCore& core = *server(one).storage().raft;
  const Index own = core.log().last().index;
  ASSERT_TRUE(runs_until([&] {
    if (core.log().last().index > own) return true;
    core.campaign();
    return false;
  }));
  EXPECT_EQ(core.counters().elections_started, 0u) << rig.logs();
}

TEST_F(CopyTest, IsTheMembersOwnOnceItHasCaughtUp) {
  lose_a_put();
  start_all();
  rig.time.run_for(kSecond);
  kill_all();
  ASSERT_TRUE(rig.start(one).ok() && rig.start(third).ok());
  EXPECT_TRUE(elects()) << rig.logs();
  EXPECT_EQ(get(third, "a"), "2") << last_text;
}

TEST_F(CopyTest, AnOperatorVouchesForFilesThatWereMoved) {
  kill_all();
  rig.member(one).files->copy_in_place();
  ASSERT_TRUE(rig.start(one).ok() && rig.start(third).ok());
  ASSERT_FALSE(elects()) << rig.logs();
  rig.kill(one);
  ASSERT_TRUE(rig.member(one).files->remove(kStamp).ok() && rig.start(one).ok());
  EXPECT_TRUE(elects()) << rig.logs();
}

TEST_F(CopyTest, AllAreRestoredAndGoOnFromTheLatest) {
  for (const bool alike : {true, false}) {
    std::vector<Disk> copies;
    for (size_t i = 0; i < rig.size(); ++i) {
      if (!alike || i == 0) put_and_wait("before copy " + std::to_string(i));
      copies.push_back(copy_of(i));
    }
    put_and_wait("in no copy");
    kill_all();
    for (size_t i = 0; i < rig.size(); ++i) restore_files(i, copies[i]);
    start_all();
    for (size_t i = 0; i < rig.size(); ++i)
      EXPECT_EQ(get(i, "a"), alike ? "before copy 0" : "before copy 2") << last_text;
    leader = rig.leader();
  }
}

class CopyAmongFiveTest : public RigTest {
 protected:
  CopyAmongFiveTest() : RigTest(5) {}
};

TEST_F(CopyAmongFiveTest, AMajorityWithoutItIsEnough) {
  start_all();
  const size_t leader = rig.leader(), copied = (leader + 1) % 5;
  for (const size_t i : {copied, (leader + 2) % 5}) rig.kill(i);
  rig.member(copied).files->copy_in_place();
  ASSERT_TRUE(rig.start(copied).ok());
  ASSERT_TRUE(put(leader, "a", "1"));
  EXPECT_EQ(get(copied, "a"), "1") << last_text << rig.logs();
  rig.time.run_for(kSecond);
  rig.kill(leader);
  EXPECT_TRUE(runs_until([&] { return rig.leader() != rig.size(); })) << "with its vote\n" << rig.logs();
}

// A leader and one follower have committed a put, and the leader comes back without it (simulator, seed
// 3974). The parameter says which follower has missed it: one of them is the first to campaign.
class SetBackLeaderTest : public SetBackTest, public testing::WithParamInterface<size_t> {
 protected:
  void SetUp() override {
    SetBackTest::SetUp();
    lacks = (leader + GetParam()) % 3;
    has = 3 - leader - lacks;
    const Disk old = copy_of(leader);
    rig.kill(lacks);
    ASSERT_TRUE(put(leader, "a", "2"));
    rig.kill(leader);
    restore(leader, old);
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
  const Disk old = copy_of(one);
  rig.kill(third);
  const std::string value(50'000, 'v');
  for (const char* key : {"b", "c", "d", "a"}) ASSERT_TRUE(put(leader, key, value)) << last_text;
  rig.power_cut(one, PowerCut::keep_all());
  restore(one, old);
  auto& way = rig.net.direction(rig.member(leader).name, rig.member(one).name);
  way.bytes_per_second = 20'000;
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return server(one).replication().vote_guard->is_recovering(); }, 5 * kSecond))
      << rig.logs();
  rig.time.run_for(kSecond / 50);
  rig.kill(one);
  rig.kill(leader);
  way.bytes_per_second = 0;

  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(rig.start(third).ok());
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(rig.leader(), rig.size()) << "two that do not know it all have elected one\n" << rig.logs();
  ASSERT_TRUE(rig.start(leader).ok());
  EXPECT_EQ(get(third, "a"), value) << last_text << rig.logs();
  EXPECT_TRUE(runs_until([&] { return !server(one).replication().vote_guard->is_recovering(); }, 5 * kSecond))
      << rig.logs();
}

// It had acknowledged entries that only a minority ever had: a leader of a later term shows that.
TEST_F(SetBackTest, WhatALaterLeaderLacksWasNeverCommitted) {
  raft::RaftCore& core = *server(one).storage().raft;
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
