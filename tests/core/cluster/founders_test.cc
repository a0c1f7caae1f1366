// Founders that start late, have lost their disks, or were started with --initial-cluster-state=existing.
#include "core/cluster/rig_test.h"

namespace quorate::test::founders {
namespace {

class Founders : public RigTest {
 protected:
  size_t times_logged(std::string_view text) {
    const std::string log = rig.logs();
    size_t count = 0;
    for (size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++count;
    return count;
  }
  void start_two_as_existing() {
    for (const size_t i : {1, 2}) rig.member(i).options.join_existing = true;
    rig.start_all();
    ASSERT_TRUE(runs_until([&] { return rig.member(1).joined() && rig.member(2).joined(); })) << rig.logs();
    ASSERT_TRUE(runs_until([&] { return rig.leader() == 0; })) << rig.logs();
  }
  void restart_as_new(size_t i) {
    if (rig.member(i).running()) rig.kill(i);
    rig.member(i).options.join_existing = false;
    ASSERT_TRUE(rig.start(i).ok());
  }
  void wipe_and_start(size_t i) {
    if (rig.member(i).running()) rig.kill(i);
    rig.set_disk(i, plugin::make<FaultFiles>());
    rig.member(i).options.found_with_majority = false;
    ASSERT_TRUE(rig.start(i).ok());
  }
  bool elects_within(uint64_t ns) {
    return runs_until([&] { return rig.leader() != rig.size(); }, ns);
  }
  bool has_founded(size_t i) { return !server(i).storage().raft->config().voters.empty(); }
};

TEST_F(Founders, LogTheCureAtABoundedRateAndFormNoClusterMeanwhile) {
  start_two_as_existing();
  rig.time.run_for(25 * kSecond);
  EXPECT_FALSE(rig.member(0).ready);
  EXPECT_EQ(times_logged("the cluster has not formed yet"), 6u) << rig.logs();
  EXPECT_EQ(times_logged("--initial-cluster-state=new"), 8u);
  EXPECT_LT(times_logged("\n"), 100u) << rig.logs();
}

TEST_F(Founders, FormTheClusterOnceTheyStartAsNewAndKeepTheirVotes) {
  start_two_as_existing();
  const Term term = server(1).storage().raft->term();
  rig.kill(0);
  restart_as_new(1);
  EXPECT_EQ(server(1).storage().raft->term(), term);
  // Before and after its first write.
  for (const uint64_t ns : {uint64_t{0}, kSecond}) {
    rig.time.run_for(ns);
    rig.power_cut(1, PowerCut::keep_none());
    restart_as_new(1);
  }
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready(30 * kSecond)) << "the third gets a snapshot\n" << rig.logs();
  ASSERT_TRUE(put(2, "key", "value"));
  for (size_t i = 0; i < 3; ++i) rig.power_cut(i, PowerCut::keep_none());
  for (size_t i = 0; i < 3; ++i) restart_as_new(i);
  ASSERT_TRUE(rig.run_until_ready(30 * kSecond)) << rig.logs();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(get(i, "key"), "value");
}

TEST_F(Founders, OneThatStartsAsNewGivesTheFirstLeaderItsMajority) {
  start_two_as_existing();
  const Term term = server(0).storage().raft->term();
  rig.time.run_for(kSecond);
  restart_as_new(1);
  ASSERT_TRUE(rig.run_until_ready(5 * kSecond)) << rig.logs();
  EXPECT_EQ(server(0).storage().raft->term(), term);
}

TEST_F(Founders, DoNotFoundWithOtherFlags) {
  start_two_as_existing();
  rig.member(1).options.cluster_token = "another";
  restart_as_new(1);
  rig.member(2).options.initial_cluster.erase(rig.member(2).options.initial_cluster.begin());
  restart_as_new(2);
  EXPECT_FALSE(has_founded(1) || has_founded(2));
}

TEST_F(Founders, DoNotFoundAClusterAgainThatHasServed) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  rig.time.run_for(kSecond);
  const size_t one = (rig.leader() + 1) % 3;
  rig.kill(one);
  rig.set_disk(one, plugin::make<FaultFiles>());
  rig.member(one).options.join_existing = true;
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(one).joined(); })) << rig.logs();
  ASSERT_FALSE(has_founded(one)) << "it has no snapshot yet";
  restart_as_new(one);
  EXPECT_FALSE(has_founded(one));
}

TEST_F(Founders, WaitForTheLastOneAndNameIt) {
  for (const size_t i : {0, 1}) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_FALSE(elects_within(60 * kSecond));
  EXPECT_EQ(times_logged("n2=" + rig.member(2).peer_url), 2u) << rig.logs();
  EXPECT_EQ(get(0, "key", true), "");
  EXPECT_NE(last_code, api::GrpcCode::kOk) << "it has served an empty store";
  ASSERT_TRUE(rig.start(2).ok());
  EXPECT_TRUE(rig.run_until_ready(5 * kSecond)) << rig.logs();
}

TEST_F(Founders, GoOnWithoutOneThatHasAnsweredAndDied) {
  rig.start_all();
  const auto has_heard_all = [&](size_t i) {
    const server::Replication& parts = server(i).replication();
    return parts.cluster->connected_voters(UINT64_MAX) == 3 && parts.vote_guard->missing_founders().empty();
  };
  ASSERT_TRUE(runs_until([&] { return has_heard_all(0) && has_heard_all(1); }));
  ASSERT_EQ(rig.leader(), rig.size());
  rig.kill(2);
  EXPECT_TRUE(rig.run_until_ready()) << rig.logs();
}

TEST_F(Founders, ThatHaveLostTheirDisksFoundNoSecondCluster) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  rig.kill(0);
  for (const size_t i : {1, 2}) rig.kill(i);
  for (const size_t i : {1, 2}) wipe_and_start(i);
  EXPECT_FALSE(elects_within(60 * kSecond));
  EXPECT_EQ(times_logged("n0=" + rig.member(0).peer_url), 2u) << rig.logs();
}

TEST_F(Founders, OneWipedAndOneThatNeverStartedKeepTheSurvivorsKey) {
  for (const size_t i : {0, 1}) {
    rig.member(i).options.found_with_majority = true;
    ASSERT_TRUE(rig.start(i).ok());
  }
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  ASSERT_TRUE(put(0, "key", "acknowledged"));
  rig.kill(0);
  for (const size_t i : {1, 2}) wipe_and_start(i);
  EXPECT_FALSE(elects_within(20 * kSecond));
  EXPECT_FALSE(put(2, "key", "overwritten"));
  rig.kill(1);
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready(30 * kSecond)) << rig.logs();
  for (const size_t i : {0, 2}) EXPECT_EQ(get(i, "key"), "acknowledged");
}

}  // namespace
}  // namespace quorate::test::founders
