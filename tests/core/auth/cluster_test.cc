// Users, roles and tokens over time and across members.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

TEST_F(AuthTest, EveryMemberAcceptsANewTokenAndANewGrantAtOnce) {
  start_secured();
  const size_t leader = rig.leader(), follower = (leader + 1) % 3;
  (void)user_with_role("user");
  for (int i = 0; i < 5; ++i) {
    rig.member(follower).disk.slower = 200;
    member = leader;
    const std::string key = std::to_string(i), token = login("user");
    grant("user", Type::kReadWrite, key);
    member = follower;
    EXPECT_EQ(i % 2 == 0 ? put(token, key) : watch(token, key), "");
  }
}

TEST_F(AuthTest, AStaleFollowerServesNoReadOrWriteThatWasRevoked) {
  start_secured();
  const size_t leader = rig.leader(), follower = (leader + 1) % 3;
  const std::string user = user_with_role("user");
  for (const bool writes : {false, true}) {
    member = leader;
    grant("user", Type::kReadWrite, "a");
    member = follower;
    ASSERT_EQ(get(user, "a"), "");
    auto& link = rig.net.direction(rig.member(leader).name, rig.member(follower).name);
    link.bytes_per_second = 500;
    member = leader;
    revoke("user", "a");
    ASSERT_LT(replica(follower).state().auth.revision(), replica(leader).state().auth.revision());
    member = follower;
    EXPECT_EQ(writes ? put(user, "a") : get(user, "a"), kDenied);
    link.bytes_per_second = 0;
  }
}

TEST_F(AuthTest, ADeleteThatIsAppliedInSlicesIsAuthorizedAgain) {
  for (size_t i = 0; i < 3; ++i) rig.member(i).options.apply_slice_keys = 2;
  start_secured();
  const std::string user = user_with_role("user");
  grant("user", Type::kWrite, "a", "b");
  for (int i = 0; i < 10; ++i) ASSERT_EQ(put(user, "a" + std::to_string(i)), "");
  const size_t follower = a_follower();
  delay(follower);
  revoke("user", "a", "b");
  ASSERT_LT(replica(follower).state().auth.revision(), replica(member).state().auth.revision());
  member = follower;
  EXPECT_EQ(as(user, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "a", .range_end = "b"}), kDenied);
  EXPECT_TRUE(replica(follower).state().store().get("a0"));
}

TEST_F(AuthTest, ATokenEndsWithDisuseAPasswordChangeItsUserOrDisabling) {
  start_secured();
  std::string user = user_with_role("user");
  grant("user", Type::kRead, "a");
  for (int i = 0; i < 3; ++i) {
    rig.time.run_for(200 * kSecond);
    EXPECT_EQ(get(root, "a"), "") << "each use extends it";
  }
  EXPECT_EQ(get(user, "a"), kBadToken);

  user = login("user");
  const std::string password = password_of("user");
  ASSERT_EQ(as(root, Id::kAuthUserChangePassword,
               api::AuthUserChangePasswordRequest{.name = "user", .password = password}),
            "");
  EXPECT_EQ(get(user, "a"), kBadToken);

  user = login("user");
  ASSERT_EQ(as(root, Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = "user"}), "");
  add_user("user");
  EXPECT_EQ(get(user, "a"), kBadToken) << "a new user of that name";

  ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
  EXPECT_EQ(get(root, "a"), "") << "a token does no harm while authentication is disabled";
  ASSERT_EQ(as("", Id::kAuthEnable, api::AuthEnableRequest()), "");
  EXPECT_EQ(get(root, "a"), kBadToken);
}

TEST_F(AuthTest, ARevokedPermissionEndsOnlyTheWatchesThatNeedIt) {
  start_secured();
  const std::string user = user_with_role("user");
  grant("user", Type::kRead, "a", "b");
  grant("user", Type::kRead, "c");
  rig.time.run_for(kSecond);
  member = 1;
  ASSERT_EQ(watch(user, "a1", "a5"), "");
  const CallRef stream = last;
  stream->write(watch_request("c"));
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 2; }));
  member = 0;
  revoke("user", "a", "b");
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 3; }, 6 * kSecond));
  const auto ended = stream->reply<api::WatchResponse>(arena, 2);
  EXPECT_TRUE(ended.canceled);
  EXPECT_EQ(ended.watch_id, 0);
  EXPECT_TRUE(ended.cancel_reason.ends_with(kDenied));
  ASSERT_EQ(put(root, "a2"), "");
  ASSERT_EQ(put(root, "c"), "");
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 4; }));
  EXPECT_EQ(stream->reply<api::WatchResponse>(arena, 3).events[0].kv->key, "c");
}

TEST_F(AuthTest, EnablingEndsAnonymousWatchesSoThatTheirClientsReconnect) {
  start_secured();
  ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
  ASSERT_EQ(watch("", "a"), "");
  const CallRef stream = last;
  ASSERT_EQ(as("", Id::kAuthEnable, api::AuthEnableRequest()), "");
  ASSERT_TRUE(wait([&] { return stream->ended; }, kSecond));
  EXPECT_EQ(stream->code, api::GrpcCode::kUnavailable);
}

TEST_F(AuthTest, AnObserverEndsWithItsPermission) {
  start_secured();
  const std::string user = user_with_role("user");
  grant("user", Type::kRead, "e/", "e0");
  ASSERT_EQ(put(root, "e/1"), "");
  ASSERT_EQ(as(user, Id::kElectionObserve, api::LeaderRequest{.name = "e"}), "");
  const CallRef stream = last;
  rig.time.run_for(kSecond);
  revoke("user", "e/", "e0");
  ASSERT_TRUE(wait([&] { return stream->ended; }, 6 * kSecond));
  EXPECT_EQ(stream->text, kDenied);
}

TEST_F(AuthTest, ACandidateThatLosesItsPermissionLeavesNoKey) {
  start_secured();
  const std::string user = user_with_role("user");
  grant("user", Type::kReadWrite, "e/", "e0");
  lease_with_key(1, "e/1");
  ASSERT_EQ(as(root, Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 3600, .ID = 2}), "");
  const CallRef campaign = open(user, Id::kElectionCampaign);
  campaign->send(api::CampaignRequest{.name = "e", .lease = 2});
  campaign->half_close();
  rig.time.run_for(kSecond);
  ASSERT_TRUE(replica(0).state().store().get("e/2"));
  revoke("user", "e/", "e0");
  ASSERT_TRUE(wait([&] { return campaign->ended && !replica(0).state().store().get("e/2"); }));
  EXPECT_EQ(campaign->text, kDenied);
}

TEST_F(AuthTest, LeasesExpireWhileAuthenticationIsEnabled) {
  start_secured();
  lease_with_key(1, "a", 2);
  EXPECT_TRUE(wait([&] { return !replica(0).state().lessor.exists(1); }));
}

TEST_F(AuthTest, AProxiedCallKeepsItsCaller) {
  start_secured();
  const std::string user = user_with_role("user");
  grant("user", Type::kReadWrite, "a");
  const size_t leader = rig.leader(), full = (leader + 1) % 3;
  rig.member(leader).auth->keeps_records = true;
  fill_disk(full);
  member = full;
  EXPECT_EQ(put(user, "a"), "");
  const std::string record = rig.member(leader).auth->records.back();
  EXPECT_TRUE(has(record, R"("user":"user")") && has(record, R"("origin":"proxied")")) << record;
  EXPECT_EQ(put(user, "b"), kDenied);
  EXPECT_EQ(get(login("user"), "a"), "") << "a token that this member has not applied";
}

TEST_F(AuthTest, UsersAndRolesSurviveARestartAndReachANewMemberBySnapshot) {
  start_secured();
  const std::string old_token = user_with_role("user");
  grant("user", Type::kRead, "a");
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  start();
  rig.time.run_for(6 * kSecond);
  (void)get("", "a");  // on the connection to the earlier process
  EXPECT_EQ(get(old_token, "a"), kBadToken);
  root = login("root");
  add_member(false);
  EXPECT_TRUE(has(rig.logs(), "a snapshot has arrived"));
  for (member = 0; member < 4; ++member) {
    const std::string user = login("user");
    EXPECT_EQ(get(user, "a"), "");
    EXPECT_EQ(put(user, "a"), kDenied);
    EXPECT_EQ(get("", "a"), kAnonymous);
  }
}

TEST_F(AuthTest, ANewRoleWithADeletedRolesNameIsNotGrantedAfterARestart) {
  start_secured();
  (void)user_with_role("user");
  ASSERT_EQ(as(root, Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = "user"}), "");
  ASSERT_EQ(as(root, Id::kAuthRoleAdd, api::AuthRoleAddRequest{.name = "user"}), "");
  grant("user", Type::kRead, "a");
  rig.time.run_for(30 * kSecond);  // the restart must read the records, not replay the log
  const uint64_t revision = replica(0).state().auth.revision();
  rig.kill(0);
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_EQ(replica(0).state().auth.revision(), revision);
  ASSERT_TRUE(rig.run_until_ready());
  rig.client().disconnect(rig.member(0).client_url);
  EXPECT_EQ(get(login("user"), "a"), kDenied);
}

TEST_F(AuthTest, AMemberThatCrashedBeforeItSyncedTheEnablingServesNoAnonymousClient) {
  start_secured();
  rig.kill(1);
  rig.kill(2);
  rig.power_cut(0, PowerCut::keep_none());
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_FALSE(replica(0).state().auth.enabled()) << "the engine is behind the log";
  ASSERT_TRUE(wait([&] { return rig.member(0).serving; }, 20 * kSecond));
  (void)get("", "a");  // on the connection to the earlier process
  EXPECT_NE(as("", Id::kKVRange, api::RangeRequest{.key = "a", .serializable = true}), "");
  EXPECT_NE(watch("", "a"), "");
  EXPECT_NE(as("", Id::kMaintenanceHashKV, api::HashKVRequest()), "");
}

TEST_F(AuthTest, TheFirstUserNeedsOnlyAQuorum) {
  start();
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  ASSERT_TRUE(rig.start(0).ok() && rig.start(1).ok() && rig.run_until_ready());
  EXPECT_EQ(as("", Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "first", .password = "secret"}), "");
  ASSERT_TRUE(rig.start(2).ok() && rig.run_until_ready());
  rig.time.run_for(2 * kSecond);
  EXPECT_NE(replica(2).state().auth.find_user("first"), nullptr);
}

// ---- Plugins

TEST_F(AuthTest, AnExternalUserHasTheRolesOfItsGroupsAndNoOthers) {
  start_secured();
  (void)user_with_role("readers");
  grant("readers", Type::kRead, "a");
  rig.member(0).auth->passwords["eve:pw"] = {.name = "root", .groups = {"readers"}};
  rig.member(0).auth->passwords["root:pw"] = {.name = "root"};
  EXPECT_EQ(try_login("root", "pw"), kBadLogin) << "plugins are not asked about the cluster's users";
  ASSERT_EQ(try_login("eve", "pw"), "");
  const std::string eve = token();
  member = 1;
  EXPECT_EQ(get(eve, "a"), "");
  EXPECT_EQ(put(eve, "a"), kDenied);
  for (int i = 0; i < 2; ++i) {
    rig.time.run_for(200 * kSecond);
    EXPECT_EQ(get(eve, "a"), i == 0 ? "" : kBadToken) << "use does not extend it";
  }
}

TEST_F(AuthTest, APluginsTokenIsRefusedAfterAChangeOfUsersOrRoles) {
  start_secured();
  rig.member(0).auth->tokens["signed"] = {.name = "root",
                                          .auth_revision = replica(0).state().auth.revision()};
  EXPECT_EQ(put("Bearer signed", "a"), "");
  EXPECT_EQ(as("signed", Id::kKVRangeStream, api::RangeRequest{.key = "a"}), "");
  EXPECT_EQ(put("forged", "a"), kBadToken);
  add_user("user");
  EXPECT_EQ(put("signed", "a"), "etcdserver: revision of auth store is old");
}

TEST_F(AuthTest, APluginCanDenyButNotAllow) {
  start_secured();
  const std::string user = user_with_role("user");
  rig.member(0).auth->denies = [](std::string_view, std::span<const KeyAccess> keys) {
    return !keys.empty() && keys[0].key == "frozen";
  };
  EXPECT_EQ(put(root, "frozen"), kDenied);
  EXPECT_EQ(put(root, "a"), "");
  EXPECT_EQ(put(user, "a"), kDenied);
}

TEST_F(AuthTest, APluginSeesTheRolesAndTheClientsAddressAtEveryMember) {
  start_secured();
  const std::string bob = user_with_role("bob");
  grant("bob", Type::kReadWrite, "a", "z");
  lease_with_key(1, "key");
  const size_t leader = rig.leader(), follower = a_follower();
  std::map<size_t, std::string> seen;
  for (const size_t i : {leader, follower}) {
    rig.member(i).auth->denies = [](std::string_view, std::span<const KeyAccess>) { return false; };
    rig.member(i).auth->sees_caller = [&seen, i](const CallerDetails& caller, std::string_view) {
      EXPECT_EQ(std::vector(caller.roles.begin(), caller.roles.end()), std::vector<std::string>{"bob"});
      EXPECT_NE(caller.address, "");
      seen[i] = caller.address;
    };
  }
  member = follower;  // which asks the leader about a lease
  EXPECT_EQ(as(bob, Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 1}), "");
  ASSERT_EQ(seen.size(), 2u);
  EXPECT_EQ(seen[leader], seen[follower]);
  for (const size_t i : {leader, follower}) rig.member(i).auth->denies = nullptr;
}

TEST_F(AuthTest, APluginSeesTheKeysOfALeaseAndOfASnapshot) {
  start_secured();
  const std::string bob = user_with_role("bob");
  grant("bob", Type::kReadWrite, "a", "z");
  const size_t follower = a_follower();
  for (size_t i = 0; i < 3; ++i) {
    rig.member(i).auth->denies = [](std::string_view method, std::span<const KeyAccess> keys) {
      return !method.ends_with("/Put") && std::any_of(keys.begin(), keys.end(), [](const KeyAccess& k) {
        return api::Interval::of(k.key, k.range_end).contains("frozen");
      });
    };
  }
  int64_t lease = 0;
  for (const size_t called : {rig.leader(), follower}) {
    for (const Id method : {Id::kLeaseRevoke, Id::kLeaseKeepAlive}) {
      delay(follower);
      lease_with_key(++lease, "frozen");
      member = called;
      EXPECT_EQ(as(bob, method, api::LeaseRevokeRequest{.ID = lease}), kDenied) << "both have only an ID";
      EXPECT_TRUE(replica(rig.leader()).state().store().get("frozen"));
      rig.time.run_for(kSecond);
    }
  }
  lease_with_key(100, "other");
  EXPECT_EQ(as(bob, Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 100}), "");
  EXPECT_EQ(as(root, Id::kMaintenanceSnapshot, api::SnapshotRequest()), kDenied);
}

}  // namespace
}  // namespace quorate::test
