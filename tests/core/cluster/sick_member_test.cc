// Slow and hung disks on virtual time. tests/system/faults has real processes, and tests/system/sim random
// runs.
#include "core/cluster/rig_test.h"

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
  plugin::Ref<RemoteCall> open_watch(size_t i) {
    auto watch = rig.client().open(rig.member(i).client_url, "/etcdserverpb.Watch/Watch");
    rig.time.run_for(kSecond / 10);
    return watch;
  }
  void write_for(uint64_t ns) {
    for (const uint64_t end = rig.time.now() + ns; rig.time.now() < end; rig.time.run_for(kSecond / 10))
      ASSERT_TRUE(put(rig.leader() % 3, "light", "v")) << last_text;
  }
  void write_large_keys(int count) {
    for (int i = 0; i < count; ++i) ASSERT_TRUE(put(leader, "large/" + std::to_string(i), large_value));
  }
  size_t open_calls(size_t i) {
    size_t count = 0;
    node(i).context().calls().for_each([&](server::Call&) { ++count; });
    return count;
  }
  const std::string large_value = std::string(50'000, 'v');
  const api::RangeRequest list{.key = "large/", .range_end = "large0"};
  size_t leader = 0, follower = 0;
};

TEST_F(SickMember, ARenewalWaitsForNoUnrelatedEntry) {
  rig.member(leader).machine->hold(Lane::kWal);
  ASSERT_TRUE(put(follower, "other", "v"));
  EXPECT_EQ(renew(follower), 3);
  EXPECT_EQ(rig.leader(), leader);
  EXPECT_LT(server(leader).state().store().applied(), server(follower).state().store().applied());
}

TEST_F(SickMember, ARenewalSeesARevokeThatTheLeaderHasNotApplied) {
  rig.member(leader).machine->hold(Lane::kWal);
  ask<api::LeaseRevokeResponse>(follower, "/etcdserverpb.Lease/LeaseRevoke",
                                api::LeaseRevokeRequest{.ID = 7});
  ASSERT_EQ(last_code, api::GrpcCode::kOk);
  ASSERT_TRUE(server(leader).state().lessor.exists(7));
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
  const Term term = server(leader).storage().raft->term();
  std::vector<plugin::Ref<RemoteCall>> watches;
  watches.reserve(3);
  for (size_t i = 0; i < 3; ++i)
    watches.push_back(rig.client().open(rig.member(i).client_url, "/etcdserverpb.Watch/Watch"));
  rig.time.run_for(kSecond / 10);
  for (size_t i = 0; i < 3; ++i) rig.member(i).disk.slow_sync_ns = (12 + i) * kSecond / 10;
  for (uint64_t round = 0; round < 30; ++round) {
    ASSERT_TRUE(put(round % 3, "key", "v")) << last_text << rig.logs();
    EXPECT_FALSE(server(follower).replication().member_health->must_proxy());
    rig.time.run_for(round % 5 == 0 ? 9 * kSecond : 0);
  }
  EXPECT_EQ(server(leader).storage().raft->term(), term) << rig.logs();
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
    ASSERT_TRUE(round < 15 || server(follower).replication().member_health->must_proxy()) << round;
  }
  rig.member(follower).disk.slow_sync_ns = 0;
  rig.time.run_for(10 * kSecond);
  EXPECT_FALSE(server(follower).replication().member_health->must_proxy());
  EXPECT_TRUE(server(follower).replication().member_health->disks().errors().empty());
}

TEST_F(SickMember, ASlowFollowerServesStreamsAndLargeResponses) {
  write_large_keys(60);
  open_watch(follower);
  rig.member(follower).disk.slow_sync_ns = 13 * kSecond / 10;
  write_for(3 * kSecond);
  EXPECT_FALSE(open_watch(follower)->ended);
  const auto stream =
      rig.client().call(rig.member(follower).client_url, "/etcdserverpb.KV/RangeStream", list);
  EXPECT_EQ(ask<api::RangeResponse>(follower, "/etcdserverpb.KV/Range", list).kvs.size(), 60u) << last_text;
  const auto deleted = ask<api::DeleteRangeResponse>(
      follower, "/etcdserverpb.KV/DeleteRange",
      api::DeleteRangeRequest{.key = list.key, .range_end = list.range_end, .prev_kv = true});
  EXPECT_EQ(deleted.prev_kvs.size(), 60u) << last_text;
  for (const auto& kv : deleted.prev_kvs) EXPECT_TRUE(kv.value == large_value);
  EXPECT_TRUE(server(follower).replication().member_health->must_proxy());
  EXPECT_TRUE(runs_until([&] { return stream->ok(); })) << stream->text;
}

TEST_F(SickMember, AProxiedResponseOutlastsASlowClientAndATransferButNotItsClient) {
  write_large_keys(300);
  rig.time.run_for(kSecond);
  rig.member(follower).machine->hold(Lane::kWal);
  write_for(4 * kSecond);
  for (const bool cancels : {true, false}) {
    const auto call = rig.client().call(rig.member(follower).client_url, "/etcdserverpb.KV/Range", list);
    ASSERT_TRUE(runs_until([&] { return open_calls(leader) == 1; }));
    rig.net.block(rig.member(follower).name, "client");
    rig.time.run_for(kSecond);
    ASSERT_EQ(open_calls(leader), 1u) << "the leader waits for the client";
    if (cancels) {
      call->cancel();
    } else {
      const api::MoveLeaderRequest move{.targetID = node((leader + 2) % 3).member_id()};
      ASSERT_TRUE(rig.call(leader, "/etcdserverpb.Maintenance/MoveLeader", move)->ok());
      // The rest takes longer than a stalled member lets other calls wait.
      rig.net.direction(rig.member(leader).name, rig.member(follower).name).more_delay_ns = kSecond / 3;
    }
    rig.net.unblock_all();
    ASSERT_TRUE(runs_until([&] { return call->ended && open_calls(leader) == 0; }));
    EXPECT_EQ(call->ok(), !cancels) << call->text;
  }
}

TEST_F(SickMember, AStalledFollowerKeepsItsClientsUntilTheOthersCanServeThem) {
  const size_t third = (follower + 1) % 3;
  const auto watch = open_watch(follower);
  rig.kill(third);
  rig.member(follower).machine->hold(Lane::kWal);
  EXPECT_FALSE(put(leader, "key", "v"));
  EXPECT_FALSE(watch->ended);
  EXPECT_FALSE(server(follower).replication().member_health->is_unready());
  ASSERT_TRUE(rig.start(third).ok());
  EXPECT_TRUE(runs_until([&] { return watch->ended; }));
}

TEST_F(SickMember, IdleMembersOnPausedStorageAreNotTakenForHealthy) {
  write_large_keys(60);
  rig.time.run_for(20 * kSecond);
  const Term term = server(leader).storage().raft->term();
  for (size_t i = 0; i < 3; ++i) rig.member(i).disk.stalled_until_ns = rig.time.now() + 20 * kSecond;
  rig.member(leader).machine->hold(Lane::kRead);
  const auto call = rig.client().call(rig.member(leader).client_url, "/etcdserverpb.KV/Range", list);
  rig.time.run_for(20 * kSecond);
  EXPECT_FALSE(call->ended);
  rig.member(leader).machine->release(Lane::kRead);
  EXPECT_TRUE(runs_until([&] { return call->ok(); })) << call->text;
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(server(i).storage().raft->term(), term) << rig.logs();
}

TEST_F(SickMember, ALeaderThatIsSlowMostOfTheTimeStepsDown) {
  rig.member(leader).disk.slow_sync_ns = 7 * kSecond / 10;
  write_for(4 * kSecond);
  EXPECT_EQ(rig.leader(), leader);
  write_for(8 * kSecond);
  EXPECT_NE(rig.leader(), leader);
}

TEST_F(SickMember, RepeatedStallsMoveTheLeaderEverMoreRarelyButAHungOneStillGoes) {
  ask<api::LeaseGrantResponse>(leader, "/etcdserverpb.Lease/LeaseGrant",
                               api::LeaseGrantRequest{.TTL = 50, .ID = 8});
  const Term term = server(leader).storage().raft->term();
  for (int round = 0; round < 22; ++round) {
    rig.member(rig.leader()).disk.stalled_until_ns = rig.time.now() + 16 * kSecond / 10;
    write_for(8 * kSecond);
  }
  EXPECT_EQ(server(leader).storage().raft->term().value, term.value + 3) << "after 0, 30 and 90 s";
  EXPECT_FALSE(server(leader).state().lessor.exists(8));
  const size_t hung = rig.leader();
  rig.member(hung).machine->hold(Lane::kWal);
  ASSERT_TRUE(put((hung + 1) % 3, "key", "v"));
  EXPECT_TRUE(runs_until([&] { return rig.leader() != hung; }, 10 * kSecond));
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
