// Requests that a member with stale users and roles forwards to the leader.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

static_assert(!std::is_default_constructible_v<server::Caller>, "a call without a caller must not compile");

class Forwarding : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    rig.time.run_for(6 * kSecond);  // a change of members needs connections that have lasted
    admin = user_with_role("admin");
    set_root_role("admin", true);
    leader = rig.leader();
    follower = a_follower();
  }
  std::string remove_third(const std::string& token) {
    const uint64_t id = replica((leader + 2) % 3).state().membership.self;
    return as(token, Id::kClusterMemberRemove, api::MemberRemoveRequest{.ID = id});
  }
  std::string add_learner(const std::string& token) {
    std::string_view url = "http://other:2380";
    return as(token, Id::kClusterMemberAdd, api::MemberAddRequest{.peerURLs = {&url, 1}, .isLearner = true});
  }
  size_t members() { return replica(leader).state().membership.members().size(); }

  std::string admin;
  size_t leader = 0, follower = 0;
};

TEST_F(Forwarding, AFullFollowerChangesMembersOnlyForACurrentAdministrator) {
  fill_disk(follower);
  ASSERT_EQ(as(root, Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = "admin"}), "");
  member = follower;
  EXPECT_EQ(remove_third(admin), kBadToken);
  EXPECT_EQ(add_learner(""), kAnonymous);
  EXPECT_EQ(members(), 3u);
  EXPECT_EQ(add_learner(root), "");
  EXPECT_EQ(members(), 4u);
}

TEST_F(Forwarding, ALaggingFollowerChangesNoMembersForAFormerAdministrator) {
  delay(follower);
  set_root_role("admin", false);
  member = follower;
  EXPECT_EQ(remove_third(admin), kDenied);
  EXPECT_EQ(members(), 3u);
}

TEST_F(Forwarding, ALaggingFollowerRaisesNoAlarmForAFormerAdministrator) {
  delay(follower);
  set_root_role("admin", false);
  member = follower;
  EXPECT_EQ(as(admin, Id::kMaintenanceAlarm,
               api::AlarmRequest{.action = api::AlarmRequest::AlarmAction::kActivate,
                                 .alarm = api::AlarmType::kNoSpace}),
            kDenied);
  EXPECT_EQ(put(root, "a"), "");
}

TEST_F(Forwarding, ALaggingFollowerWritesNothingForATokenOfAnOldPassword) {
  delay(follower);
  change_password("admin");
  member = follower;
  EXPECT_EQ(put(admin, "a"), kBadToken);
  EXPECT_FALSE(replica(leader).state().store().get("a"));
  rig.time.run_for(3 * kSecond);
  for (size_t i = 0; i < 3; ++i)
    EXPECT_EQ(replica(i).state().store().state_hash(), replica(leader).state().store().state_hash());
}

// Both followers admit the write before they know that the change is committed. One then leads, one forwards.
TEST_F(Forwarding, ANewLeaderWritesNothingForATokenOfAnOldPassword) {
  member = leader;
  change_password("admin");
  rig.kill(leader);
  std::vector<CallRef> puts;
  for (const size_t i : {(leader + 1) % 3, (leader + 2) % 3}) {
    ASSERT_LT(replica(i).state().store().applied(), replica(follower).storage().raft->log().last().index);
    member = i;
    puts.push_back(open(admin, Id::kKVPut));
    puts.back()->write(wire::encode_to_buffer(api::PutRequest{.key = "a", .value = "v"}));
    puts.back()->half_close();
  }
  ASSERT_TRUE(wait([&] { return puts[0]->ended && puts[1]->ended; }));
  for (const CallRef& call : puts) EXPECT_FALSE(call->ok());
  ASSERT_EQ(put(login("root"), "b"), "");
  EXPECT_FALSE(replica(member).state().store().get("a"));
}

TEST_F(Forwarding, ADeposedLeaderJudgesNoChangeOfMembersByItsOwnUsers) {
  rig.member(leader).machine->pause();
  const size_t third = (leader + 2) % 3;
  ASSERT_TRUE(wait([&] {
    return replica(follower).storage().raft->is_leader() || replica(third).storage().raft->is_leader();
  }));
  member = follower;
  change_password("admin");
  for (const size_t i : {follower, third}) rig.net.block(rig.member(i).name, rig.member(leader).name);
  member = leader;
  const CallRef call = open(admin, Id::kClusterMemberRemove);
  call->send(api::MemberRemoveRequest{.ID = 1});
  call->half_close();
  rig.time.run_for(kSecond / 10);
  rig.member(leader).machine->resume();
  ASSERT_TRUE(wait([&] { return call->ended; }, 20 * kSecond));
  EXPECT_FALSE(call->ok() || has(call->text, "member not found")) << call->text;
}

TEST_F(Forwarding, AFollowerRaisesItsOwnQuotaAlarm) {
  rig.kill(follower);
  rig.member(follower).options.quota_bytes = 10'000;
  ASSERT_TRUE(rig.start(follower).ok() && rig.run_until_ready());
  member = leader;
  ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = "a", .value = std::string(9'000, 'x')}), "");
  root = login("root");
  delay(follower);
  ASSERT_EQ(put(root, "b"), "");
  member = follower;
  EXPECT_TRUE(
      has(as(root, Id::kKVPut, api::PutRequest{.key = "c", .value = std::string(9'000, 'x')}), "space"));
  EXPECT_TRUE(wait([&] { return replica(leader).state().alarms.active(api::AlarmType::kNoSpace); }));
}

TEST_F(Forwarding, ALaggingFollowerNamesNoKeysOfANewLease) {
  const std::string user = user_with_role("user");
  delay(follower);
  lease_with_key(1, "secret");
  member = follower;
  EXPECT_EQ(as(user, Id::kLeaseTimeToLive, api::LeaseTimeToLiveRequest{.ID = 1, .keys = true}), kDenied);
}

TEST_F(Forwarding, AFullFollowerServesNoSerializableReadThatWasRevoked) {
  fill_disk(follower);
  set_root_role("admin", false);
  member = follower;
  const api::RangeRequest read{.key = "fill", .serializable = true};
  EXPECT_EQ(as(admin, Id::kKVRange, read), kDenied);
  EXPECT_EQ(as(login("root"), Id::kKVRange, read), "");
}

TEST_F(Forwarding, ABackupIsCurrentOrFails) {
  const auto save = [&](const std::string& token) {
    member = follower;
    (void)as(token, Id::kMaintenanceSnapshot, api::SnapshotRequest());
    EXPECT_TRUE(wait([&] { return last->ended; }));
    return last->text;
  };
  delay(follower);
  ASSERT_EQ(put(root, "a"), "");
  EXPECT_EQ(save(root), "");
  EXPECT_PRED2(has, rig.logs(),
               "sent a snapshot of revision " + std::to_string(replica(leader).state().store().revision()));

  fill_disk(follower);
  EXPECT_PRED2(has, save(root), "save from another member");
  EXPECT_EQ(last->code, api::GrpcCode::kFailedPrecondition);

  rig.kill(leader);
  rig.kill((leader + 2) % 3);
  ASSERT_TRUE(wait([&] { return !replica(follower).storage().raft->leader(); }));
  EXPECT_EQ(save(root), "");
  EXPECT_PRED2(has, rig.logs(), "saving a snapshot without a leader");
}

TEST_F(Forwarding, AMemberWithoutALeaderServesAnAdministratorByWhatItKnows) {
  rig.time.run_for(kSecond);
  rig.member(leader).machine->pause();
  rig.member((leader + 2) % 3).machine->pause();
  member = follower;
  EXPECT_EQ(as(admin, Id::kMaintenanceHashKV, api::HashKVRequest()), "");
  EXPECT_EQ(as("", Id::kMaintenanceHashKV, api::HashKVRequest()), kAnonymous);
}

TEST_F(Forwarding, AProxiedStreamAtARecoveredMemberEndsWithItsPermission) {
  for (int i = 0; i < 100; ++i) {
    const std::string key = "k" + std::to_string(i), value(50'000, 'v');
    ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = key, .value = value}), "");
  }
  fill_disk(follower);
  VirtualClient& slow = rig.add_client("slow", ClusterRig::peer_limits(), plugin::ListenerRole::kClient);
  rig.net.direction(rig.member(follower).name, "slow").read_bytes_per_second = 200'000;
  const CallRef stream = slow.call(rig.member(follower).client_url, api::method(Id::kKVRangeStream).path,
                                   api::RangeRequest{.key = "k", .range_end = "l"});
  stream->token = admin;
  ASSERT_TRUE(wait([&] { return !stream->messages.empty(); }));
  rig.member(follower).files->set_part_quota("", 0);
  rig.time.run_for(8 * kSecond);
  ASSERT_FALSE(stream->ended || replica(follower).replication().member_health->must_proxy()) << stream->text;
  set_root_role("admin", false);
  ASSERT_TRUE(wait([&] { return stream->ended; }, 60 * kSecond));
  EXPECT_EQ(stream->text, kDenied);
}

}  // namespace
}  // namespace quorate::test
