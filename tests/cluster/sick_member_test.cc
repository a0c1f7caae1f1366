// Slow and hung disks on virtual time. tests/faults has real processes, and tests/sim random runs.
#include "cluster/rig_test.h"

namespace quorate::test {
namespace {

class SickMember : public RigTest {
 protected:
  void SetUp() override {
    start_all();
    leader = rig.leader();
    follower = (leader + 1) % 3;
    ask<api::LeaseGrantResponse>(leader, "/etcdserverpb.Lease/LeaseGrant",
                                 api::LeaseGrantRequest{.TTL = 3, .ID = 7});
    ASSERT_TRUE(put(leader, "leased", "v", 7));
  }
  int64_t renew(size_t through) {
    const auto response = ask<api::LeaseKeepAliveResponse>(through, "/etcdserverpb.Lease/LeaseKeepAlive",
                                                           api::LeaseKeepAliveRequest{.ID = 7});
    return last_code == api::GrpcCode::kOk ? response.TTL : -1;
  }
  size_t leader = 0, follower = 0;
};

TEST_F(SickMember, ARenewalWaitsForNoUnrelatedEntry) {
  rig.member(leader).machine->hold(Lane::kWal);
  ASSERT_TRUE(put(follower, "other", "v"));
  EXPECT_EQ(renew(follower), 3);
  EXPECT_EQ(rig.leader(), leader);
  EXPECT_LT(server(leader).store->applied(), server(follower).store->applied());
}

TEST_F(SickMember, ARenewalSeesARevokeThatTheLeaderHasNotApplied) {
  rig.member(leader).machine->hold(Lane::kWal);
  ask<api::LeaseRevokeResponse>(follower, "/etcdserverpb.Lease/LeaseRevoke",
                                api::LeaseRevokeRequest{.ID = 7});
  ASSERT_EQ(last_code, api::GrpcCode::kOk);
  ASSERT_TRUE(server(leader).lessor.exists(7));
  EXPECT_EQ(renew(leader), 0);
}

TEST_F(SickMember, TheTimeOfLeasesStopsWhileNoWriteCommits) {
  for (size_t i = 0; i < 3; ++i) {
    rig.client().open(rig.member(i).client_url, "/etcdserverpb.Watch/Watch");  // or it syncs on its loop
    rig.member(i).machine->hold(Lane::kWal);
  }
  rig.time.run_for(kSecond / 10);
  EXPECT_FALSE(put(leader, "other", "v"));
  for (size_t i = 0; i < 3; ++i) rig.member(i).machine->release(Lane::kWal);
  EXPECT_EQ(rig.leader(), leader);
  EXPECT_EQ(renew(follower), 3);
}

TEST_F(SickMember, TheTimeOfLeasesStopsWhileOnlyTheFollowersLogsHang) {
  for (const size_t i : {follower, (follower + 1) % 3}) {
    rig.client().open(rig.member(i).client_url, "/etcdserverpb.Watch/Watch");  // or it syncs on its loop
    rig.member(i).machine->hold(Lane::kWal);
  }
  rig.time.run_for(kSecond / 10);
  EXPECT_FALSE(put(leader, "other", "v"));
  for (const size_t i : {follower, (follower + 1) % 3}) rig.member(i).machine->release(Lane::kWal);
  EXPECT_EQ(renew(leader), 3);
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(get(leader, "leased"), "");
}

TEST_F(SickMember, EquallySlowDisksKeepTheLeaderAndEndAbandonedLeases) {
  const Term term = server(leader).raft->term();
  std::vector<plugin::Ref<RemoteCall>> watches;
  watches.reserve(3);
  for (size_t i = 0; i < 3; ++i)
    watches.push_back(rig.client().open(rig.member(i).client_url, "/etcdserverpb.Watch/Watch"));
  rig.time.run_for(kSecond / 10);
  for (size_t i = 0; i < 3; ++i) rig.member(i).disk.slow_sync_ns = (12 + i) * kSecond / 10;
  for (uint64_t round = 0; round < 30; ++round) {
    ASSERT_TRUE(put(round % 3, "key", "v")) << last_text << rig.logs();
    EXPECT_FALSE(server(follower).member_health->must_proxy());
    rig.time.run_for(round % 5 == 0 ? 9 * kSecond : 0);
  }
  EXPECT_EQ(server(leader).raft->term(), term) << rig.logs();
  EXPECT_EQ(get(leader, "leased"), "");
  for (const auto& watch : watches) EXPECT_FALSE(watch->ended);
}

TEST_F(SickMember, AFollowerWithASlowLogProxiesUntilItHasRecovered) {
  const auto stream =
      rig.client().open(rig.member(follower).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
  rig.time.run_for(kSecond / 10);
  rig.member(follower).disk.slow_sync_ns = 13 * kSecond / 10;
  for (int round = 0; round < 100; ++round) {
    ASSERT_TRUE(put(leader, "key", "v"));
    rig.time.run_for(kSecond / 10);
    ASSERT_TRUE(round < 15 || server(follower).member_health->must_proxy()) << round;
  }
  rig.member(follower).disk.slow_sync_ns = 0;
  rig.time.run_for(10 * kSecond);
  EXPECT_FALSE(server(follower).member_health->must_proxy());
  EXPECT_TRUE(server(follower).member_health->disks().errors().empty());
}

TEST_F(SickMember, DistantMembersTakeManyCallsOfOneConnectionInOneRoundTrip) {
  constexpr uint64_t kOneWay = 75'000'000;
  rig.net.min_delay_ns = rig.net.max_delay_ns = kOneWay;
  rig.time.run_for(4 * kSecond);
  const uint64_t began = rig.time.now();
  int done = 0;
  for (int i = 0; i < 1500; ++i) {
    const auto call = rig.client().call(rig.member(leader).client_url, "/etcdserverpb.KV/Put",
                                        api::PutRequest{.key = "key"});
    call->on_answer = [&done](std::string_view) { ++done; };
  }
  ASSERT_TRUE(runs_until([&] { return done == 1500; }));
  EXPECT_LT(rig.time.now() - began, 7 * kOneWay) << "one round trip is the client's";
}

}  // namespace
}  // namespace quorate::test
