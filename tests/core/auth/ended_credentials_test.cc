// Open streams whose password is changed or whose login expires, and logins that must fail.
#include "support/auth/auth_rig.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

class EndedCredentials : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    app_ = user_with_role("app");
    grant("app", Type::kReadWrite, "a", "z");
    lease_with_key(1, "lock/1");
    lease_with_key(2, "k");
  }
  void set_password(std::string_view name, std::string_view password) {
    ASSERT_EQ(as(root, Id::kAuthUserChangePassword,
                 api::AuthUserChangePasswordRequest{.name = name, .password = password}),
              "");
    rig.time.run_for(kSecond);
  }
  CallRef watching(const std::string& who, std::string_view key = "k") {
    EXPECT_EQ(watch(who, key), "");
    return last;
  }
  CallRef observing(const std::string& who) {
    EXPECT_EQ(as(who, Id::kElectionObserve, api::LeaderRequest{.name = "lock"}), "");
    return last;
  }
  CallRef locking(const std::string& who) {
    EXPECT_EQ(as(who, Id::kLock, api::LockRequest{.name = "lock", .lease = 2}), "no response");
    return last;
  }
  // What has come since the watch was created.
  std::string responses(const CallRef& call) {
    std::string seen;
    for (size_t i = 1; i < call->messages.size(); ++i) {
      const auto response = call->reply<api::WatchResponse>(arena, i);
      seen += response.events.empty() ? "progress " : "event ";
      seen += std::to_string(response.header->revision) + ";";
    }
    return seen;
  }
  std::string revision() { return std::to_string(replica(member).state().store().revision()); }

  std::string app_;
};

TEST_F(EndedCredentials, ANewPasswordEndsTheStreamsThatCarryValuesOnEveryMember) {
  const CallRef lock = locking(app_), observer = observing(app_), other = watching(root);
  std::vector<CallRef> quiet;
  for (member = 0; member < 3; ++member) quiet.push_back(watching(app_));
  member = 0;
  const CallRef busy = watching(app_, "b");
  ASSERT_EQ(put(root, "b"), "");
  const std::string at_change = revision();
  set_password("app", "another");
  ASSERT_EQ(put(root, "k"), "");
  for (const CallRef& call : quiet) {
    EXPECT_EQ(call->code, api::GrpcCode::kUnavailable);
    EXPECT_PRED2(has, call->text, "password was changed");
    EXPECT_EQ(responses(call), "progress " + at_change + ";");
  }
  EXPECT_EQ(responses(busy), "event " + at_change + ";")
      << "progress would make some clients repeat the event";
  EXPECT_EQ(observer->code, api::GrpcCode::kUnavailable);
  EXPECT_FALSE(lock->ended || other->ended);
}

TEST_F(EndedCredentials, AWatchThatHasReplayedGetsProgressBeyondItsLastEvent) {
  ASSERT_EQ(put(root, "b"), "");
  const api::WatchCreateRequest create{.key = "k", .start_revision = 1};
  api::WatchRequest request;
  request.set_create_request(&create);
  ASSERT_EQ(as(app_, Id::kWatch, request), "");
  const CallRef call = last;
  ASSERT_TRUE(wait([&] { return call->messages.size() == 2; }));
  set_password("app", "another");
  EXPECT_TRUE(responses(call).ends_with("progress " + revision() + ";")) << responses(call);
}

TEST_F(EndedCredentials, TheSamePasswordEndsTokensButNoStream) {
  std::vector<CallRef> streams;
  for (int i = 0; i < 3; ++i) {
    const std::string token = login("app");
    streams.push_back(watching(token));
    streams.push_back(observing(token));
    set_password("app", password_of("app"));
    EXPECT_EQ(get(token, "k"), kBadToken);
  }
  grant("app", Type::kReadWrite, "a", "z");  // has them checked again
  rig.time.run_for(kSecond);
  for (const CallRef& call : streams) EXPECT_FALSE(call->ended) << call->text;
  set_password("app", "another");
  for (const CallRef& call : streams) EXPECT_TRUE(call->ended);
}

TEST_F(EndedCredentials, OnlyAnotherPasswordStopsATokenFromRenewingLeases) {
  const api::LeaseKeepAliveRequest renewal{.ID = 2};
  set_password("app", password_of("app"));
  for (member = 0; member < 3; ++member) EXPECT_EQ(as(app_, Id::kLeaseKeepAlive, renewal), "");
  member = 0;
  EXPECT_EQ(put(app_, "k"), kBadToken);
  set_password("app", "another");
  EXPECT_EQ(as(app_, Id::kLeaseKeepAlive, renewal), kBadToken);
}

TEST_F(EndedCredentials, APluginsTokenOfAUserEndsItsStreamsButAnIdentityWithoutAPasswordDoesNot) {
  rig.member(member).auth->tokens["jwt"] = {.name = "app"};
  rig.member(member).auth->connections_are = Principal{.name = "app"};
  const CallRef by_token = watching("jwt"), by_certificate = watching("");
  set_password("app", password_of("app"));
  grant("app", Type::kReadWrite, "a", "z");
  EXPECT_FALSE(by_token->ended);
  set_password("app", "another");
  EXPECT_TRUE(by_token->ended);
  EXPECT_FALSE(by_certificate->ended);
}

TEST_F(EndedCredentials, AnExpiredLoginEndsItsWatchesOnEveryMemberButNoLockOrKeepAlive) {
  rig.member(0).auth->passwords["ann:pw"] = {.name = "ann", .groups = {"app"}, .expires_watches = true};
  ASSERT_EQ(try_login("ann", "pw"), "");
  const std::string ann = token();
  member = 1;
  const CallRef lock = locking(ann), observer = observing(ann), events = watching(ann);
  ASSERT_EQ(as(ann, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 2}), "");
  const CallRef renewals = last;
  ASSERT_EQ(put(root, "b"), "");
  rig.time.run_for(280 * kSecond);
  EXPECT_FALSE(events->ended);
  rig.time.run_for(20 * kSecond);
  EXPECT_EQ(events->code, api::GrpcCode::kUnavailable);
  EXPECT_EQ(responses(events), "progress " + revision() + ";");
  EXPECT_TRUE(observer->ended);
  EXPECT_FALSE(lock->ended || renewals->ended);
}

TEST_F(EndedCredentials, NobodyLogsInWithAnEmptyPassword) {
  ASSERT_EQ(as(root, Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "robot"}), "");
  EXPECT_EQ(try_login("robot", ""), kBadLogin);
  EXPECT_PRED2(has, rig.logs(), "the password is empty");
  set_password("robot", "secret");
  EXPECT_EQ(try_login("robot", "secret"), "");
}

TEST_F(EndedCredentials, NobodyLogsInAsALockedUserUntilAPasswordIsSet) {
  const api::AuthUserAddRequest locked{
      .name = "robot", .password = "x", .hashedPassword = kLockedPasswordHash};
  ASSERT_EQ(as(root, Id::kAuthUserAdd, locked), "");
  for (const char* password : {"x", "*", "Kg==", ""}) EXPECT_EQ(try_login("robot", password), kBadLogin);
  set_password("robot", "secret");
  EXPECT_EQ(try_login("robot", "secret"), "");
}

TEST_F(EndedCredentials, AReasonThatQuotesAnUnknownNameIsWithheldAsAWhole) {
  const auto writer = plugin::make<ClientCall>();
  server::ServiceContext& context = replica(member).context();
  const auto call = plugin::make<server::UnaryCall>(
      server::NewCall{context, api::method(Id::kAuthenticate), plugin::CallInfo(), writer.get(),
                      server::Caller(server::Caller::Origin::kClient)});
  const auto log_in = [&](const std::string& name, std::string_view cause) {
    rig.time.run_for(2 * kSecond);
    context.authorizer().on_login(*call, {.name = name}, api::rpc_error(api::Error::kAuthFailed), cause);
  };
  log_in("e", "plugin p: the account is locked, see the directory");
  EXPECT_PRED2(has, rig.logs(), "plugin p: the account is locked, see the directory");
  log_in("Canary", "plugin p: no bind as uid=canary,dc=test");
  EXPECT_PRED2(has, rig.logs(), "a plugin has refused the login");
  EXPECT_FALSE(has(rig.logs(), "no bind as"));
}

}  // namespace
}  // namespace quorate::test
