// Watches while the permissions of their role are edited.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

class RoleEdit : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    token_ = user_with_role("app");
    grant("app", Type::kRead, "a");
    ASSERT_EQ(watch(token_, "a"), "");
    stream_ = last;
  }
  // What has come since the watch was created.
  std::string after(uint64_t ns = kSecond / 10) {
    rig.time.run_for(ns);
    std::string seen;
    for (size_t i = 1; i < stream_->messages.size(); ++i) {
      const auto response = stream_->reply<api::WatchResponse>(arena, i);
      seen += response.canceled ? "canceled " : response.events.empty() ? "empty " : "event ";
    }
    return seen + stream_->text;
  }

  std::string token_;
  CallRef stream_;
};

TEST_F(RoleEdit, AWatchGetsNothingMeanwhileAndEverythingAfterwards) {
  revoke("app", "a");
  for (int i = 0; i < 2; ++i) ASSERT_EQ(put(root, "a"), "");
  const api::WatchProgressRequest progress;
  api::WatchRequest request;
  request.set_progress_request(&progress);
  stream_->send(request);
  user_with_role("other");
  ASSERT_EQ(as(root, Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = "other"}), "");
  EXPECT_EQ(after(4 * kSecond), "");
  grant("app", Type::kRead, "a", "z");
  EXPECT_EQ(after(), "event event ");
  EXPECT_EQ(after(10 * kSecond), "event event ");
}

TEST_F(RoleEdit, FurtherEditsDoNotExtendTheTime) {
  grant("app", Type::kWrite, "a");
  for (int i = 0; i < 4; ++i) {
    EXPECT_EQ(after(kSecond), "");
    grant("app", Type::kRead, "b");
    revoke("app", "b");
  }
  EXPECT_EQ(after(kSecond), "canceled ");
}

TEST_F(RoleEdit, AQuietWatchOutlastsAnEarlierCompaction) {
  for (int i = 0; i < 3; ++i) ASSERT_EQ(put(root, "b"), "");
  ASSERT_EQ(as(root, Id::kKVCompact, api::CompactionRequest{.revision = 4}), "");
  revoke("app", "a");
  grant("app", Type::kRead, "a");
  ASSERT_EQ(put(root, "a"), "");
  EXPECT_EQ(after(), "event ");
}

TEST_F(RoleEdit, DisablingAuthenticationResumesIt) {
  revoke("app", "a");
  ASSERT_EQ(put(root, "a"), "");
  ASSERT_EQ(as(root, Id::kAuthDisable, api::AuthDisableRequest()), "");
  EXPECT_EQ(after(), "event ");
}

TEST_F(RoleEdit, TheSamePasswordMayBeSetMeanwhile) {
  revoke("app", "a");
  change_password("app");
  ASSERT_EQ(put(root, "a"), "");
  grant("app", Type::kRead, "a");
  EXPECT_EQ(after(), "event ");
}

TEST_F(RoleEdit, AnotherPasswordEndsItWithoutEventsOrProgress) {
  revoke("app", "a");
  ASSERT_EQ(put(root, "a"), "");
  ASSERT_EQ(as(root, Id::kAuthUserChangePassword,
               api::AuthUserChangePasswordRequest{.name = "app", .password = "new"}),
            "");
  grant("app", Type::kRead, "a");
  EXPECT_EQ(after(), "canceled ");
}

TEST_F(RoleEdit, ItsIdCanBeUsedAgain) {
  grant("app", Type::kRead, "b");
  const api::WatchCancelRequest cancel{.watch_id = 7};
  api::WatchCreateRequest create{.key = "b", .watch_id = 7};
  api::WatchRequest to_create, to_cancel;
  to_create.set_create_request(&create);
  to_cancel.set_cancel_request(&cancel);
  stream_->send(to_create);
  ASSERT_EQ(after(), "empty ");
  revoke("app", "b");
  create.key = "a";
  stream_->send(to_cancel);
  stream_->send(to_create);
  EXPECT_EQ(after(6 * kSecond), "empty canceled empty ");
}

// The parameter: the watch is suspended already.
class OtherLoss : public RoleEdit, public testing::WithParamInterface<bool> {
 protected:
  void SetUp() override {
    RoleEdit::SetUp();
    if (GetParam()) revoke("app", "a");
  }
  void TearDown() override { EXPECT_EQ(after(), "canceled "); }
  void revoke_and_grant_role() {
    EXPECT_EQ(as(root, Id::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{.name = "app", .role = "app"}),
              "");
    EXPECT_EQ(as(root, Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = "app", .role = "app"}),
              "");
  }
};
INSTANTIATE_TEST_SUITE_P(CancelsAtOnce, OtherLoss, testing::Bool());

TEST_P(OtherLoss, ARoleIsTakenAway) { revoke_and_grant_role(); }

TEST_P(OtherLoss, ARoleIsDeleted) {
  EXPECT_EQ(as(root, Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = "app"}), "");
}

TEST_P(OtherLoss, TheUserIsDeleted) {
  EXPECT_EQ(as(root, Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = "app"}), "");
}

TEST_P(OtherLoss, APluginDenies) {
  rig.member(member).auth->denies = [](std::string_view method, auto) { return method.ends_with("/Watch"); };
  grant("app", Type::kWrite, "a");
}

}  // namespace
}  // namespace quorate::test
