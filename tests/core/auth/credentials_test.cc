// When a token ends, and who may log in.
#include "server/rpc/own_call.h"
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kTtl = 3 * kSecond;

class Tokens : public AuthTest {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < 3; ++i) rig.member(i).options.auth_token_ttl_ns = kTtl;
    start_secured();
    lease_with_key(1, "a");
    member = a_follower();
  }
  // Sends one more message. Returns the error that ended the stream, if any.
  std::string send_on(const CallRef& stream, const plugin::Buffer& request) {
    const size_t before = stream->messages.size();
    stream->write(request);
    EXPECT_TRUE(wait([&] { return stream->ended || stream->messages.size() > before; }));
    return stream->text;
  }
  api::WatchResponse newest(const CallRef& stream) {
    return stream->reply<api::WatchResponse>(arena, stream->messages.size() - 1);
  }
  // `end_token` makes the token invalid.
  void expect_open_streams_to_notice(const std::string& token, const std::function<void()>& end_token) {
    ASSERT_EQ(watch(token, "a"), "");
    const CallRef watches = last;
    ASSERT_EQ(send(token, Id::kLeaseKeepAlive, renewal), "");
    const CallRef renewals = last;
    end_token();
    EXPECT_EQ(send_on(renewals, renewal), kBadToken);
    EXPECT_EQ(send_on(watches, watch_request("a")), "");
    EXPECT_EQ(newest(watches).watch_id, -1);
    EXPECT_TRUE(newest(watches).cancel_reason.ends_with(kBadToken));
    root = login("root");
    add_user("another");
    ASSERT_EQ(put(root, "a"), "");
    EXPECT_TRUE(wait([&] { return newest(watches).events.size() == 1; })) << "the first watch goes on";
  }

  const plugin::Buffer renewal = wire::encode_to_buffer(api::LeaseKeepAliveRequest{.ID = 1});
};

TEST_F(Tokens, ASimpleTokenExpiresOnAnOpenStream) {
  expect_open_streams_to_notice(root, [&] { rig.time.run_for(kTtl + kSecond); });
}

TEST_F(Tokens, APluginsTokenExpiresOnAnOpenStream) {
  auto& tokens = rig.member(member).auth->tokens;
  tokens["signed"] = tokens["other"] = {.name = "eve", .external = true, .groups = {"root"}};
  expect_open_streams_to_notice("signed", [&] { tokens.erase("signed"); });
}

TEST_F(Tokens, RenewalsKeepTheirOrderWhileATokenIsVerified) {
  rig.member(member).auth->tokens["signed"] = {.name = "root"};
  const CallRef stream = open("signed", Id::kLeaseKeepAlive);
  for (int64_t id = 1; id <= 300; ++id) stream->send(api::LeaseKeepAliveRequest{.ID = id});
  stream->half_close();
  ASSERT_TRUE(wait([&] { return stream->ended; }));
  EXPECT_TRUE(stream->ok()) << stream->text;
  ASSERT_EQ(stream->messages.size(), 300u);
  for (size_t i = 0; i < 300; ++i)
    ASSERT_EQ(stream->reply<api::LeaseKeepAliveResponse>(arena, i).ID, static_cast<int64_t>(i + 1));
}

// By then the leader has forgotten the token.
TEST_F(Tokens, ARenewalCountsAsUse) {
  ASSERT_EQ(send(root, Id::kLeaseKeepAlive, renewal), "");
  const CallRef stream = last;
  for (int i = 0; i < 7; ++i) {
    rig.time.run_for(kSecond);
    ASSERT_EQ(send_on(stream, renewal), "");
  }
  EXPECT_EQ(put(root, "a"), "");
}

TEST_F(Tokens, ATokenThatExpiredWhileAMemberWasAwayDoesNotWorkThere) {
  const size_t away = member;
  for (const bool restarts : {false, true}) {
    member = rig.leader();
    restarts ? rig.kill(away) : rig.member(away).machine->pause();
    const std::string token = login("root");
    rig.time.run_for(2 * kTtl);
    if (restarts) {
      ASSERT_TRUE(rig.start(away).ok() && rig.run_until_ready());
      rig.client().disconnect(rig.member(away).client_url);
    } else {
      rig.member(away).machine->resume();
    }
    ASSERT_TRUE(wait([&] {
      return replica(away).state().store().applied() == replica(member).state().store().applied();
    }));
    member = away;
    EXPECT_EQ(get(token, "a"), kBadToken) << restarts;
    EXPECT_EQ(get(login("root"), "a"), "") << restarts;
  }
}

// After a restore the auth revision is lower, and then takes the same values again.
TEST_F(Tokens, APluginsTokenFromAnotherHistoryIsRefused) {
  const auth::AuthStore& store = replica(member).state().auth;
  const uint64_t password = store.find_user("root")->password_id;
  auto& tokens = rig.member(member).auth->tokens;
  tokens["current"] = {.name = "root", .auth_revision = store.revision(), .password_id = password};
  tokens["later"] = {.name = "root", .auth_revision = store.revision() + 1};
  tokens["other password"] = {.name = "root", .auth_revision = store.revision(), .password_id = password + 1};
  EXPECT_EQ(put("current", "a"), "");
  EXPECT_EQ(put("later", "a"), kBadToken);
  EXPECT_EQ(put("other password", "a"), kBadToken);
}

TEST_F(Tokens, ALaggingFollowerAcceptsAPluginsTokenOfTheNewestRevision) {
  const size_t follower = member;
  delay(follower);
  add_user("new");
  rig.member(follower).auth->tokens["signed"] = {.name = "root",
                                                 .auth_revision = replica(member).state().auth.revision()};
  member = follower;
  EXPECT_EQ(put("signed", "a"), "");
}

// ---- Logins. All clients have one address.

class Logins : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    add_user("app");
  }
  CallRef begin_login(const std::string& name, const std::string& password) {
    const CallRef call = open("", Id::kAuthenticate);
    call->send(api::AuthenticateRequest{.name = name, .password = password});
    call->half_close();
    return call;
  }
};

TEST_F(Logins, AFleetIsServedHoweverLongItWaits) {
  rig.member(member).auth->delay_ns = kSecond / 10;
  std::vector<CallRef> calls(1000);
  for (CallRef& call : calls) call = begin_login("app", password_of("app"));
  rig.time.run_for(kSecond);
  const uint64_t began_ns = rig.time.now();
  EXPECT_EQ(put(root, "a"), "");
  EXPECT_LT(rig.time.now() - began_ns, kSecond / 10);
  rig.time.run_for(60 * kSecond);
  for (const CallRef& call : calls) ASSERT_TRUE(call->ok()) << call->text;
}

TEST_F(Logins, ANewPasswordDoesNotWaitForAFleet) {
  rig.member(member).auth->delay_ns = kSecond / 4;
  const auto logins = std::make_shared<int>();
  for (int i = 0; i < 400; ++i) {
    server::Caller caller(server::Caller::Origin::kClient);
    caller.source = std::make_shared<const server::Source>(
        server::Source{"10.0." + std::to_string(i / 200) + "." + std::to_string(i % 200) + ":1"});
    server::ask<api::AuthenticateResponse>(
        static_cast<server::Server&>(*rig.member(member).node).context(), caller, Id::kAuthenticate,
        api::AuthenticateRequest{.name = "app", .password = password_of("app")}, nullptr,
        [logins](const api::RpcError& error, const auto&) { *logins += error.ok() ? 1 : 0; });
  }
  rig.time.run_for(6 * kSecond);
  add_user("new");
  change_password("new");
  EXPECT_LT(*logins, 200);
  EXPECT_TRUE(wait([&] { return *logins == 400; }, 60 * kSecond)) << *logins;
}

TEST_F(Logins, AFloodIsBoundedAndDelaysNoOtherAddress) {
  FakeAuth& backend = *rig.member(member).auth;
  backend.delay_ns = kSecond;
  std::vector<CallRef> calls(auth::LoginLimiter::kMaxWaiters + 10);
  for (size_t i = 0; i < calls.size(); ++i) calls[i] = begin_login("guess" + std::to_string(i), "wrong");
  ASSERT_TRUE(wait([&] { return calls.back()->ended; }));
  EXPECT_PRED2(has, calls.back()->text, "too many logins from this address are waiting");
  server::Caller other(server::Caller::Origin::kClient);
  other.source = std::make_shared<const server::Source>(server::Source{"192.0.2.1:1"});
  const auto is_served = std::make_shared<bool>();
  server::ask<api::AuthenticateResponse>(
      static_cast<server::Server&>(*rig.member(member).node).context(), other, Id::kAuthenticate,
      api::AuthenticateRequest{.name = "app", .password = password_of("app")}, nullptr,
      [is_served](const api::RpcError& error, const auto&) { *is_served = error.ok(); });
  EXPECT_TRUE(wait([&] { return *is_served; }, kSecond + kSecond / 10));

  const uint64_t checks = backend.checks;
  rig.net.reset("client", rig.member(member).name);
  rig.time.run_for(2 * kSecond);
  EXPECT_EQ(try_login("app", password_of("app")), "");
  EXPECT_EQ(backend.checks, checks + 1) << "the clients have left";
}

TEST_F(Logins, AQueueWithoutASuccessTimesOut) {
  FakeAuth& backend = *rig.member(member).auth;
  for (const bool directory_hangs : {false, true}) {
    if (directory_hangs) backend.passwords["eve:secret"] = {.name = "eve"};
    backend.refusal = plugin::Code::kRetryable;
    backend.delay_ns = directory_hangs ? 3 * kSecond : kSecond / 1000;
    for (int i = 0; i < 400; ++i)
      last = begin_login("name" + std::to_string(i), std::to_string(backend.delay_ns));
    ASSERT_TRUE(wait([&] { return last->ended; }));
    EXPECT_EQ(last->text, "etcdserver: request timed out");
  }
}

TEST_F(Logins, OneThatHasWaitedStillTimesOutWithoutAQuorum) {
  rig.member(member).auth->delay_ns = kSecond;
  const CallRef call = begin_login("app", password_of("app"));
  rig.time.run_for(kSecond / 2);
  for (size_t i = 1; i < 3; ++i) rig.kill((member + i) % 3);
  ASSERT_TRUE(wait([&] { return call->ended; }));
  EXPECT_EQ(call->code, api::GrpcCode::kUnavailable);
}

TEST_F(Logins, AClientWithAnOldPasswordLocksNobodyOut) {
  for (int i = 0; i < 100; ++i) ASSERT_NE(try_login("app", "old"), "");
  EXPECT_EQ(last->code, api::GrpcCode::kResourceExhausted);
  EXPECT_EQ(try_login("root", password_of("root")), "");
  EXPECT_EQ(try_login("app", password_of("app")), "");
}

TEST_F(Logins, AnImportedUserWithAVeryLongNameIsThatUser) {
  const std::string name(2 * auth::kMaxNameBytes, 'n');
  std::string_view role = "root";
  const std::string record =
      wire::encode_to_string(api::User{.name = name,
                                       .password = replica(0).state().auth.find_user("app")->password_hash,
                                       .roles = {&role, 1}});
  for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(replica(i).state().auth.restore("auth/user/" + name, record));
  ASSERT_EQ(try_login(name, password_of("app")), "");
  EXPECT_EQ(put(token(), "a"), "");
}

TEST_F(Logins, GuessingOneUsersPasswordLocksNoOtherUserOut) {
  for (int i = 0; i < 100; ++i) ASSERT_NE(try_login("app", std::to_string(i)), "");
  EXPECT_TRUE(has(try_login("app", password_of("app")), "too many failed logins"));
  EXPECT_EQ(try_login("root", password_of("root")), "");
}

TEST_F(Logins, ManyClientsWithOldPasswordsDoNotDelayOthers) {
  constexpr int kClients = 100;
  for (int i = 0; i < kClients; ++i) ASSERT_EQ(try_login(std::to_string(i), "old"), kBadLogin);
  std::vector<CallRef> retries;
  retries.reserve(kClients);
  for (int i = 0; i < kClients; ++i) retries.push_back(begin_login(std::to_string(i), "old"));
  const CallRef rightful = begin_login("app", password_of("app"));
  ASSERT_TRUE(wait([&] { return rightful->ended; }, kSecond));
  EXPECT_TRUE(rightful->ok());
}

TEST_F(Logins, AnAddressHasABoundedRateOfFailedChecks) {
  const uint64_t before = rig.member(0).auth->checks;
  std::vector<CallRef> guesses(500);
  for (size_t i = 0; i < guesses.size(); ++i) guesses[i] = begin_login(std::to_string(i), "guess");
  rig.time.run_for(5 * kSecond);
  const uint64_t checks = rig.member(0).auth->checks - before;
  EXPECT_GT(checks, 50u);
  EXPECT_LT(checks, 30u + 5 * 13);
}

}  // namespace
}  // namespace quorate::test
