// A lock or an election has one holder, who knows it, while members stop or lose contact.
#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

// The parameter: Campaign, and not Lock.
class LockHolder : public RigTest, public testing::WithParamInterface<bool> {
 protected:
  using CallRef = plugin::Ref<RemoteCall>;

  // Lease 1 holds the lock.
  void SetUp() override {
    start_all();
    leader = rig.leader();
    follower = (leader + 1) % 3;
    other = (leader + 2) % 3;
    for (int64_t id = 1; id <= 3; ++id) {
      const api::LeaseGrantRequest grant{.TTL = 1000, .ID = id};
      ASSERT_TRUE(rig.call(follower, "/etcdserverpb.Lease/LeaseGrant", grant)->ok());
    }
    ASSERT_TRUE(contend(leader, 1)->ok());
  }

  CallRef send(size_t i, int64_t lease) {
    const std::string& url = rig.member(i).client_url;
    if (!GetParam())
      return rig.client().call(url, "/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = lease});
    return rig.client().call(url, "/v3electionpb.Election/Campaign",
                             api::CampaignRequest{.name = "m", .lease = lease, .value = "v"});
  }
  CallRef contend(size_t i, int64_t lease) {
    CallRef call = send(i, lease);
    rig.time.run_for(kSecond / 5);
    return call;
  }
  void remove(std::string_view key) {
    ASSERT_TRUE(rig.call(other, "/etcdserverpb.KV/DeleteRange", api::DeleteRangeRequest{.key = key})->ok());
    rig.time.run_for(kSecond / 5);
  }
  bool exists(std::string_view key) { return static_cast<bool>(server(other).state().store().get(key)); }
  bool disappears(std::string_view key) {
    return runs_until([&] { return !exists(key); }, 60 * kSecond);
  }
  void block_to_follower() {
    for (const size_t i : {leader, other}) rig.net.block(rig.member(i).name, rig.member(follower).name);
  }
  // Until it knows no leader, and so forwards nothing.
  void isolate_follower() {
    block_to_follower();
    for (const size_t i : {leader, other}) rig.net.block(rig.member(follower).name, rig.member(i).name);
    ASSERT_TRUE(runs_until([&] { return !server(follower).storage().raft->leader(); }));
  }
  void reconnect() {
    rig.net.unblock_all();
    rig.time.run_for(30 * kSecond);
  }
  void stop_under_waiter(size_t i) {
    const CallRef second = contend(i, 2), third = contend(other, 3);
    ASSERT_TRUE(rig.stop(i, kSecond));
    remove("m/1");
    EXPECT_FALSE(second->ok());
    EXPECT_FALSE(exists("m/2"));
    EXPECT_TRUE(third->ok()) << third->text;
  }
  // Lease 2 asks the follower for the free lock. Its write takes effect, but the call fails.
  void time_out_on_free_lock() {
    remove("m/1");
    block_to_follower();
    const CallRef second = contend(follower, 2);
    rig.time.run_for(20 * kSecond);
    ASSERT_TRUE(second->ended && !second->ok());
    ASSERT_TRUE(exists("m/2"));
  }

  size_t leader = 0, follower = 0, other = 0;
};

TEST_P(LockHolder, AStoppingFollowerRemovesTheKeysOfItsWaiters) { stop_under_waiter(follower); }

TEST_P(LockHolder, AStoppingLeaderRemovesTheKeysOfItsWaiters) { stop_under_waiter(leader); }

TEST_P(LockHolder, AStopWithoutAQuorumIsBoundedAndLogged) {
  const CallRef second = contend(follower, 2);
  isolate_follower();
  EXPECT_TRUE(rig.stop(follower, 6 * kSecond));
  EXPECT_EQ(second->text, "etcdserver: server stopped");
  EXPECT_NE(rig.logs().find("keys of failed Lock and Campaign calls"), std::string::npos);
}

TEST_P(LockHolder, AStopRemovesAKeyWhoseWriteIsInFlight) {
  remove("m/1");
  const int64_t before = server(other).state().store().revision();
  const CallRef second = send(follower, 2);
  ASSERT_TRUE(runs_until([&] { return server(follower).replication().proposals->size() != 0; }));
  ASSERT_TRUE(rig.stop(follower, kSecond));
  EXPECT_TRUE(runs_until([&] { return server(other).state().store().revision() == before + 2; }));
  EXPECT_FALSE(second->ok());
  EXPECT_FALSE(exists("m/2"));
}

TEST_P(LockHolder, AWaiterWhoseLeaseEndedFails) {
  const CallRef second = contend(follower, 2), third = contend(other, 3);
  ASSERT_TRUE(rig.call(leader, "/etcdserverpb.Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = 2})->ok());
  remove("m/1");
  EXPECT_EQ(second->text, GetParam() ? "election: session is expired" : "mutex: session is expired");
  EXPECT_TRUE(third->ok()) << third->text;
}

TEST_P(LockHolder, AWaiterWhoseKeyWasCreatedAgainFails) {
  const CallRef second = contend(follower, 2), third = contend(other, 3);
  remove("m/2");
  const CallRef again = contend(leader, 2);
  remove("m/1");
  EXPECT_TRUE(second->ended && !second->ok());
  EXPECT_TRUE(third->ok()) << third->text;
  EXPECT_FALSE(again->ended);
  remove("m/3");
  EXPECT_TRUE(again->ok()) << again->text;
}

TEST_P(LockHolder, RemovalIsRetriedUntilThereIsALeader) {
  const CallRef second = contend(follower, 2);
  isolate_follower();
  second->cancel();
  rig.time.run_for(20 * kSecond);
  remove("m/1");
  ASSERT_TRUE(exists("m/2"));
  rig.net.unblock_all();
  EXPECT_TRUE(disappears("m/2"));
}

TEST_P(LockHolder, AMemberWithAStalledDiskRemovesTheKeysOfTheCallsThatItEnds) {
  const CallRef second = contend(follower, 2);
  rig.member(follower).disk.stalled_until_ns = rig.time.now() + 20 * kSecond;
  ASSERT_TRUE(put(leader, "k", "v"));
  const CallRef third = send(follower, 3);
  ASSERT_TRUE(runs_until([&] { return second->ended && third->ended; }));
  EXPECT_TRUE(disappears("m/2"));
  EXPECT_TRUE(disappears("m/3"));
}

TEST_P(LockHolder, AWriteThatTimedOutButTookEffectIsUndone) {
  time_out_on_free_lock();
  rig.net.unblock_all();
  EXPECT_TRUE(disappears("m/2"));
}

TEST_P(LockHolder, AFailedCallLeavesNoHolderBesideAMemberThatWasNeverReached) {
  remove("m/1");
  const size_t silent = leader;
  rig.member(silent).machine->pause();
  for (const size_t i : {follower, other}) {
    rig.kill(i);
    ASSERT_TRUE(rig.start(i).ok());
  }
  const auto leads = [&](size_t i) { return server(i).storage().raft->is_leader(); };
  ASSERT_TRUE(runs_until([&] { return leads(follower) || leads(other); }));
  rig.time.run_for(kSecond);
  const int64_t before = server(other).state().store().revision();
  const CallRef second = send(follower, 2);
  ASSERT_TRUE(runs_until([&] { return server(follower).replication().proposals->size() != 0; }));
  rig.member(follower).disk.stalled_until_ns = rig.time.now() + kSecond / 2;
  second->cancel();
  EXPECT_TRUE(runs_until([&] { return server(other).state().store().revision() == before + 2; }));
  EXPECT_FALSE(exists("m/2"));
  rig.member(silent).machine->resume();
}

TEST_P(LockHolder, ALateRemovalSparesARetryThatHolds) {
  const CallRef second = contend(follower, 2);
  isolate_follower();
  second->cancel();
  remove("m/1");
  ASSERT_TRUE(contend(other, 2)->ok());
  const CallRef third = contend(other, 3);
  reconnect();
  EXPECT_TRUE(exists("m/2"));
  EXPECT_FALSE(third->ended);
}

TEST_P(LockHolder, ALateRemovalSparesARetryThatWaits) {
  const CallRef second = contend(follower, 2), third = contend(other, 3);
  isolate_follower();
  second->cancel();
  const CallRef retry = contend(other, 2);
  reconnect();
  remove("m/1");
  EXPECT_TRUE(retry->ok()) << retry->text;
  EXPECT_FALSE(third->ended);
}

TEST_P(LockHolder, ALateRemovalSparesAnEarlierCallThatHolds) {
  const CallRef second = contend(other, 2), duplicate = contend(follower, 2);
  isolate_follower();
  duplicate->cancel();
  remove("m/1");
  ASSERT_TRUE(second->ok()) << second->text;
  reconnect();
  EXPECT_TRUE(exists("m/2"));
}

TEST_P(LockHolder, ARetryThatGivesUpRemovesTheKeyThatAKilledMemberLeft) {
  const CallRef second = contend(follower, 2);
  rig.kill(follower);
  contend(other, 2)->cancel();
  EXPECT_TRUE(disappears("m/2"));
}

TEST_P(LockHolder, AHolderThatAsksAnotherMemberAndGivesUpKeepsItsKey) {
  bool has_response = false;
  for (uint64_t wait_ns = 0; !has_response && wait_ns < kSecond; wait_ns += 100'000) {
    const CallRef again = send(follower, 1);
    rig.time.run_for(wait_ns);
    has_response = again->ok();
    again->cancel();
    rig.time.run_for(kSecond / 5);
    ASSERT_TRUE(exists("m/1")) << "cancelled after " << wait_ns << " ns";
  }
  EXPECT_TRUE(has_response);
}

INSTANTIATE_TEST_SUITE_P(Cluster, LockHolder, testing::Bool(),
                         [](const auto& test) { return test.param ? "Campaign" : "Lock"; });

}  // namespace
}  // namespace quorate::test
