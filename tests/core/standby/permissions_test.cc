// Writes through a standby whose copy of the users and roles lags behind the source.
#include "core/standby/fixture.h"

namespace quorate::test {
namespace {

class StandbyPermissions : public Standby {
 protected:
  void SetUp() override {
    Standby::SetUp();
    enable_auth();
    for (const auto& [user, role] : {std::pair("other", "app"), std::pair("admin", "root")}) {
      change(MethodId::kAuthUserAdd, api::AuthUserAddRequest{.name = user, .password = user});
      change(MethodId::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = user, .role = role});
    }
    start_standby();
    member_ = follower(kStandby);
    for (const char* user : {"root", "app", "other", "admin"}) tokens_[user] = token(member_, user);
    // The leader makes the copy.
    cut(leader(kStandby), kSource);
  }
  template <typename Request>
  void change(MethodId method, const Request& request) {
    ask<api::AuthEnableResponse>(kSource, method, request);
    ASSERT_EQ(error, "");
  }
  plugin::Ref<RemoteCall> begin_write(const std::string& user) {
    return send(member_, MethodId::kKVDeleteRange, api::DeleteRangeRequest{.key = "k-absent"}, tokens_[user]);
  }
  // The error's text. The write changes nothing, so its response does not wait for the leader's watch.
  std::string write(const std::string& user) {
    const auto call = begin_write(user);
    EXPECT_TRUE(wait([&] { return call->ended; }));
    return call->text;
  }
  bool copy_lags() {
    return replica(member_).state().auth.revision() < replica(kSource).state().auth.revision();
  }

  size_t member_ = 0;
  std::map<std::string, std::string> tokens_;
};

TEST_F(StandbyPermissions, ARevocationOnTheSourceRefusesTheNextWriteAndNoOtherUsers) {
  EXPECT_EQ(write("app"), "");
  change(MethodId::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{.name = "app", .role = "app"});
  EXPECT_TRUE(has(write("app"), "permission denied"));
  for (const char* user : {"root", "other", "admin"}) EXPECT_EQ(write(user), "") << user;
  change(MethodId::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{.name = "admin", .role = "root"});
  EXPECT_TRUE(has(write("admin"), "permission denied"));
  EXPECT_EQ(write("other"), "");
  change(MethodId::kAuthRoleRevokePermission,
         api::AuthRoleRevokePermissionRequest{.role = "app", .key = "k", .range_end = "l"});
  EXPECT_TRUE(has(write("other"), "permission denied"));
  change(MethodId::kAuthUserDelete, api::AuthUserDeleteRequest{.name = "other"});
  EXPECT_TRUE(has(write("other"), "invalid auth token"));
  EXPECT_TRUE(copy_lags());
}

// The standby logs in as a user who has no more than the manual gives it.
class StandbyRights : public Standby {
 protected:
  void SetUp() override {
    Standby::SetUp();
    enable_auth();
    change(MethodId::kAuthUserAdd, api::AuthUserAddRequest{.name = "dr", .password = kPassword});
    for (size_t i = kStandby; i < kMembers; ++i) {
      rig.member(i).options.standby.user = "dr";
      rig.member(i).options.standby.password = kPassword;
    }
  }
  template <typename Request>
  void change(MethodId method, const Request& request) {
    ask<api::AuthEnableResponse>(kSource, method, request);
    ASSERT_EQ(error, "");
  }
  void give(std::string_view user, std::string_view role, api::Permission::Type type) {
    ask<api::AuthEnableResponse>(kSource, MethodId::kAuthRoleAdd, api::AuthRoleAddRequest{.name = role});
    const api::Permission all{.permType = type, .key = kAll, .range_end = kAll};
    change(MethodId::kAuthRoleGrantPermission,
           api::AuthRoleGrantPermissionRequest{.name = role, .perm = &all});
    change(MethodId::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = user, .role = role});
  }
  static constexpr std::string_view kPassword = "secret";
};

TEST_F(StandbyRights, TheBuiltInRoleIsEnoughToFollowForwardAndFence) {
  give("dr", "quorate:standby", api::Permission::Type::kReadWrite);
  start_standby();
  const int64_t revision = put(kStandby, "k1", "v", grant(kStandby, 3600), "app");
  ASSERT_NE(revision, 0) << error;
  compact(kStandby, revision);
  EXPECT_EQ(error, "");
  change(MethodId::kAuthRoleAdd, api::AuthRoleAddRequest{.name = "copied"});
  ASSERT_TRUE(wait([&] { return replica(kStandby).state().auth.roles().contains("copied"); }));
  ASSERT_EQ(promote({.ignore_clients = true}), "");
  EXPECT_TRUE(replica(leader(kSource)).state().alarms.is_sealed());
  EXPECT_NE(put(kStandby, "k2"), 0) << error;
}

TEST_F(StandbyRights, ARightThatIsLostLaterIsReportedUntilItIsBack) {
  give("dr", "quorate:standby", api::Permission::Type::kReadWrite);
  start_standby();
  give("dr", "quorate:standby", api::Permission::Type::kRead);
  rig.time.run_for(10 * kSecond);
  EXPECT_TRUE(has(errors_of(leader(kStandby)), "needs the role quorate:standby"));
  give("dr", "quorate:standby", api::Permission::Type::kReadWrite);
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(errors_of(leader(kStandby)), "");
}

TEST_F(StandbyRights, AMissingRightShowsBeforeThePromotion) {
  // Each role may list the roles and read all keys, and so could follow for a while.
  give("dr", "quorate:backup", api::Permission::Type::kRead);
  const std::string seed = snapshot();
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.restore(i, seed).ok() && rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready());
  const auto expect_refusal = [&] {
    rig.time.run_for(5 * kSecond);
    EXPECT_TRUE(has(check(), "needs the role quorate:standby and readwrite on all keys"));
  };
  expect_refusal();
  give("dr", "quorate:monitor", api::Permission::Type::kReadWrite);
  expect_refusal();
  change(MethodId::kAuthUserRevokeRole,
         api::AuthUserRevokeRoleRequest{.name = "dr", .role = "quorate:monitor"});
  give("dr", "quorate:standby", api::Permission::Type::kRead);
  expect_refusal();
  give("dr", "quorate:standby", api::Permission::Type::kReadWrite);
  EXPECT_TRUE(wait([&] { return state().compared_revision != 0; }));
}

TEST_F(StandbyPermissions, ABatchGivesEachCallerItsOwnDecision) {
  change(MethodId::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{.name = "app", .role = "app"});
  std::vector<plugin::Ref<RemoteCall>> calls(20);
  for (size_t i = 0; i < calls.size(); ++i) calls[i] = begin_write(i % 2 == 0 ? "app" : "other");
  for (size_t i = 0; i < calls.size(); ++i) {
    ASSERT_TRUE(wait([&] { return calls[i]->ended; }));
    EXPECT_EQ(calls[i]->ok(), i % 2 != 0) << calls[i]->text;
  }
  EXPECT_TRUE(copy_lags());
}

TEST_F(StandbyPermissions, AWriteFailsInTimeWhileTheSourceIsAwayAndPassesOnceItIsBack) {
  cut(member_, kSource);
  const auto call = begin_write("app");
  ASSERT_TRUE(wait([&] { return call->ended; }, 10 * kSecond));
  EXPECT_EQ(call->code, api::GrpcCode::kUnavailable) << call->text;
  rig.net.unblock_all();
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(write("app"), "");
}

TEST_F(StandbyPermissions, WritesGoOnDuringAPromotion) {
  rig.net.unblock_all();
  rig.time.run_for(10 * kSecond);
  const auto promotion = send(member_, MethodId::kStandbyPromote,
                              StandbyPromoteRequest{.ignore_clients = true}, tokens_["root"]);
  while (!promotion->ended) ASSERT_EQ(write("app"), "");
  EXPECT_TRUE(wait_for_role(StandbyRole::kPrimary));
  EXPECT_EQ(write("app"), "");
}

}  // namespace
}  // namespace quorate::test
