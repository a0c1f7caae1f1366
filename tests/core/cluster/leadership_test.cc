// Who leads, and what a member without a leader reports.
#include <sstream>

#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

constexpr char kNoLeader[] = "etcdserver: no leader";

class Leadership : public RigTest {
 protected:
  void start_with(std::vector<uint32_t> priorities) {
    for (size_t i = 0; i < priorities.size(); ++i) rig.member(i).options.leader_priority = priorities[i];
    start_all();
  }
  bool leads_within(size_t i, uint64_t seconds) {
    return runs_until([&] { return rig.leader() == i; }, seconds * kSecond);
  }
  void set_distance(size_t a, size_t b, uint64_t ms) {
    for (const auto& [from, to] : {std::pair(a, b), {b, a}})
      rig.net.direction(rig.member(from).name, rig.member(to).name).more_delay_ns = ms * kSecond / 1000;
  }
  plugin::Ref<RemoteCall> move_leader(size_t to) {
    return rig.client().call(rig.member(rig.leader()).client_url, "/etcdserverpb.Maintenance/MoveLeader",
                             api::MoveLeaderRequest{.targetID = node(to).member_id()});
  }
  std::string obstacle() {
    server::Server& leader = server(rig.leader());
    return server::LeaderPreference::name_of(
        leader.replication().member_health->preference().preferred(leader.env().now_ns()).at(0).obstacle);
  }
  // The error of a serializable read.
  std::string read_requiring_leader(size_t i) {
    const auto call = rig.client().call(rig.member(i).client_url, "/etcdserverpb.KV/Range",
                                        api::RangeRequest{.key = "key", .serializable = true});
    call->requires_leader = true;
    return runs_until([&] { return call->ended; }) ? call->text : "no response";
  }
  size_t logged(size_t i, const std::string& text) {
    size_t count = 0;
    std::istringstream lines(rig.logs());
    for (std::string line; std::getline(lines, line);)
      count += line.find(" " + rig.member(i).name) != line.npos && line.find(text) != line.npos;
    return count;
  }
};

TEST_F(Leadership, TheOtherSiteTakesOverAndNotTheTieBreaker) {
  set_distance(0, 1, 60);
  set_distance(0, 2, 60);
  start_with({0, 5, 9});
  for (int round = 0; round < 4; ++round) {
    move_leader(2);
    ASSERT_TRUE(leads_within(2, 5));
    rig.time.run_for(5 * kSecond);
    round % 2 == 0 ? rig.kill(2) : static_cast<void>(rig.stop(2));
    ASSERT_TRUE(leads_within(1, 3)) << rig.logs();
    ASSERT_TRUE(rig.start(2).ok());
    rig.time.run_for(5 * kSecond);
  }
}

TEST_F(Leadership, PriorityZeroLeadsIfOnlyItHasTheLastEntry) {
  start_with({9, 5, 0});
  ASSERT_TRUE(leads_within(0, 60));
  rig.kill(1);
  ASSERT_TRUE(put(0, "key", "v"));
  rig.kill(0);
  ASSERT_TRUE(rig.start(1).ok());
  EXPECT_TRUE(leads_within(2, 5));
  EXPECT_TRUE(leads_within(1, 60));
  EXPECT_EQ(get(1, "key"), "v");
}

TEST_F(Leadership, AnOperatorsChoiceHoldsForTenMinutes) {
  start_with({9, 5, 5});
  ASSERT_TRUE(leads_within(0, 60));
  move_leader(1);
  ASSERT_TRUE(leads_within(1, 5));
  ASSERT_FALSE(leads_within(0, 590));
  EXPECT_EQ(obstacle(), "moved");
  EXPECT_TRUE(leads_within(0, 20));
}

TEST_F(Leadership, APreferredMemberThatReachesOnlyTheLeaderWaits) {
  start_with({9, 5, 0});
  rig.kill(0);
  ASSERT_TRUE(leads_within(1, 60));
  rig.net.block("n0", "n2");
  rig.net.block("n2", "n0");
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_FALSE(leads_within(0, 90));
  EXPECT_EQ(obstacle(), "partitioned");
  rig.net.unblock_all();
  EXPECT_TRUE(leads_within(0, 60));
}

TEST_F(Leadership, AMemberWithoutALeaderReportsIt) {
  start_all();
  const size_t old = rig.leader(), other = (old + 1) % 3;
  const auto stream = rig.client().open(rig.member(old).client_url, "/etcdserverpb.Watch/Watch");
  stream->requires_leader = true;
  rig.time.run_for(kSecond);
  rig.kill(other);
  ASSERT_TRUE(put(old, "key", "v"));  // so that it wins again
  rig.kill((old + 2) % 3);
  ASSERT_TRUE(runs_until([&] { return !server(old).storage().raft->leader(); }));
  EXPECT_EQ(read_requiring_leader(old), kNoLeader);
  const auto refused = rig.client().open(rig.member(old).client_url, "/etcdserverpb.Watch/Watch");
  refused->requires_leader = true;
  ASSERT_TRUE(runs_until([&] { return refused->ended; }));
  EXPECT_EQ(server(old).env().metrics->rpc.stream_versions.counts().at("unknown"), 2u);
  EXPECT_FALSE(stream->ended);

  EXPECT_EQ(rig.call(old, "/etcdserverpb.Lease/LeaseKeepAlive", api::LeaseKeepAliveRequest{.ID = 7})->text,
            kNoLeader);
  EXPECT_EQ(rig.call(old, "/etcdserverpb.Lease/LeaseTimeToLive", api::LeaseTimeToLiveRequest{.ID = 7})->text,
            kNoLeader);
  EXPECT_EQ(stream->text, kNoLeader);

  ASSERT_TRUE(rig.start(other).ok());
  ASSERT_TRUE(put(old, "key", "v"));
  EXPECT_EQ(logged(old, "this member has no leader"), 1u) << rig.logs();
  EXPECT_EQ(logged(old, "this member became the leader"), 2u);
}

TEST_F(Leadership, PartitionedMembersReportItAsSoonAsTheirStatusDoes) {
  start_all();
  for (const char* from : {"n0", "n1", "n2"}) {
    for (const char* to : {"n0", "n1", "n2"}) rig.net.block(from, to);
  }
  for (const size_t i : {(rig.leader() + 1) % 3, rig.leader()}) {
    ASSERT_TRUE(runs_until([&] { return !server(i).storage().raft->leader(); }));
    EXPECT_EQ(read_requiring_leader(i), kNoLeader);
  }
}

TEST_F(Leadership, NeitherATransferNorAQuickFailoverFailsACall) {
  for (size_t i = 0; i < 3; ++i) set_distance(i, (i + 1) % 3, 20);
  start_all();
  rig.time.run_for(kSecond);
  const size_t target = (rig.leader() + 1) % 3;
  const auto read_for_a_second = [&] {
    for (const uint64_t end = rig.time.now() + kSecond; rig.time.now() < end;
         rig.time.run_for(kSecond / 200)) {
      for (size_t i = 0; i < 3; ++i) ASSERT_EQ(rig.member(i).running() ? read_requiring_leader(i) : "", "");
    }
  };
  move_leader(target);
  read_for_a_second();
  ASSERT_EQ(rig.leader(), target);
  rig.kill(target);
  read_for_a_second();
}

}  // namespace
}  // namespace quorate::test
