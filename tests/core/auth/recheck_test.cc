// Open streams whose token or policy a plugin withdraws.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

class Recheck : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    for (size_t i = 0; i < 3; ++i) {
      rig.member(i).auth->verdict_seconds = 10;
      for (const std::string name : {"ann", "bob", "plain"})
        rig.member(i).auth->tokens[name] = {
            .name = name, .external = true, .groups = {"root"}, .needs_recheck = name != "plain"};
    }
    lease_with_key(1, "lock/1");
    lease_with_key(2, "k");
  }
  FakeAuth& backend() { return *rig.member(member).auth; }
  CallRef watching(const std::string& who, std::string_view key = "k") {
    EXPECT_EQ(watch(who, key), "");
    return last;
  }
  CallRef renewing(const std::string& who) {
    EXPECT_EQ(as(who, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 2}), "");
    return last;
  }
  CallRef locking(const std::string& who) {
    EXPECT_EQ(as(who, Id::kLock, api::LockRequest{.name = "lock", .lease = 2}), "no response");
    return last;
  }
  size_t times_logged(const std::string& text) {
    const std::string log = rig.logs();
    size_t count = 0;
    for (size_t at = log.find(text); at != log.npos; at = log.find(text, at + 1)) ++count;
    return count;
  }
  void change_policy(decltype(FakeAuth::denies) denies) {
    backend().denies = std::move(denies);
    ++backend().policy;
    rig.time.run_for(kSecond);
  }
};

TEST_F(Recheck, ARevokedTokenEndsItsStreamsAndNoOthers) {
  const CallRef lock = locking("ann"), events = watching("ann"), renewals = renewing("ann"),
                other = watching("bob"), plain = watching("plain");
  backend().tokens.erase("ann");
  backend().tokens.erase("plain");
  rig.time.run_for(11 * kSecond);
  EXPECT_EQ(events->code, api::GrpcCode::kUnavailable);
  EXPECT_EQ(lock->text, kBadToken);
  EXPECT_EQ(renewals->text, kBadToken);
  rig.time.run_for(100 * kSecond);
  EXPECT_FALSE(replica(0).state().store().get("lock/2"));
  EXPECT_FALSE(other->ended || plain->ended);
  backend().tokens["bob"].groups = {"fewer"};
  rig.time.run_for(11 * kSecond);
  EXPECT_PRED2(has, other->text, "roles have changed");
}

TEST_F(Recheck, AMemberThatProxiesEndsThemToo) {
  fill_disk(a_follower());
  member = a_follower();
  const CallRef revoked = renewing("ann"), other = renewing("bob");
  backend().tokens.erase("ann");
  rig.time.run_for(11 * kSecond);
  EXPECT_EQ(revoked->text, kBadToken);
  EXPECT_FALSE(other->ended);
}

TEST_F(Recheck, AnOutageExtendsStreamsByAMinute) {
  const CallRef events = watching("ann"), renewals = renewing("ann"), recovers = watching("bob");
  backend().refusal = plugin::Code::kIo;
  backend().tokens.erase("ann");
  auto bob = backend().tokens.extract("bob");
  rig.time.run_for(65 * kSecond);
  backend().tokens.insert(std::move(bob));
  renewals->send(api::LeaseKeepAliveRequest{.ID = 2});
  EXPECT_TRUE(wait([&] { return renewals->messages.size() == 2; }));
  EXPECT_FALSE(events->ended);
  rig.time.run_for(6 * kSecond);
  EXPECT_PRED2(has, events->text, "cannot verify");
  EXPECT_TRUE(renewals->ended);
  EXPECT_FALSE(recovers->ended);
}

TEST_F(Recheck, TheLogSaysWhyStreamsHaveEndedOnceASecond) {
  const CallRef first = watching("ann"), second = watching("bob");
  backend().refusal = plugin::Code::kIo;
  const auto tokens = backend().tokens;
  for (const char* name : {"ann", "bob"}) backend().tokens.erase(name);
  rig.time.run_for(72 * kSecond);
  ASSERT_TRUE(first->ended && second->ended);
  EXPECT_EQ(times_logged("ended the streams of an auth token"), 1u);
  EXPECT_EQ(times_logged(R"("reason":"io","suppressed":0)"), 1u);
  backend().tokens = tokens;
  const CallRef revoked = watching("ann");
  backend().refusal = plugin::Code::kInvalid;
  backend().tokens.erase("ann");
  rig.time.run_for(11 * kSecond);
  EXPECT_EQ(times_logged(R"("reason":"invalid","suppressed":1)"), 1u);
}

TEST_F(Recheck, ANewPolicyEndsWhatItDeniesOrCannotDecide) {
  const CallRef lock = locking("plain"), denied = watching("plain", "x"), allowed = watching("plain");
  change_policy([](auto, auto) { return false; });
  EXPECT_FALSE(lock->ended);
  change_policy([](auto, auto keys) { return !keys.empty() && (keys[0].write || keys[0].key == "x"); });
  EXPECT_EQ(lock->text, kDenied);
  EXPECT_EQ(denied->messages.size(), 2u);
  EXPECT_TRUE(allowed->messages.size() == 1 && !allowed->ended);
  backend().refusal = plugin::Code::kRetryable;
  change_policy([](auto, auto keys) { return !keys.empty(); });
  EXPECT_PRED2(has, allowed->text, "cannot authorize");
  put("plain", "k");
  EXPECT_EQ(last->code, api::GrpcCode::kUnavailable);
  as("plain", Id::kLock, api::LockRequest{.name = "lock", .lease = 2});
  EXPECT_EQ(last->code, api::GrpcCode::kUnavailable);
}

TEST_F(Recheck, AnUndecidedWatchLeavesTheOthersOfItsStream) {
  const CallRef stream = watching("plain");
  backend().refusal = plugin::Code::kRetryable;
  backend().denies = [](auto, auto keys) { return !keys.empty() && keys[0].key == "x"; };
  stream->write(watch_request("x"));
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 2; })) << stream->text;
  const auto refusal = stream->reply<api::WatchResponse>(arena, 1);
  EXPECT_TRUE(refusal.canceled && has(std::string(refusal.cancel_reason), "cannot authorize"));
  ASSERT_EQ(put(root, "k"), "");
  ASSERT_TRUE(wait([&] { return stream->messages.size() == 3; }));
  EXPECT_EQ(stream->reply<api::WatchResponse>(arena, 2).events.size(), 1u);
}

TEST_F(Recheck, TenThousandWatchesCostOneVerificationATokenAndManyShortIterations) {
  backend().verdict_seconds = 100;
  std::vector<CallRef> streams;
  for (int i = 0; i < 10'000; ++i) {
    if (i < 100) streams.push_back(open(i % 2 == 0 ? "ann" : "bob", Id::kWatch));
    streams.back()->write(watch_request("k"));
  }
  ASSERT_TRUE(wait([&] { return streams.back()->messages.size() == 9901; }, 40 * kSecond));
  backend().verifications = 0;
  rig.time.run_for(101 * kSecond);
  EXPECT_EQ(backend().verifications, 2u);
  uint64_t checks = 0, in_iteration = 0, longest = 0;
  change_policy([&](auto, auto) {
    if (in_iteration++ == 0) rig.member(member).machine->post([&] { in_iteration = 0; });
    longest = std::max(longest, in_iteration);
    return ++checks == 0;
  });
  EXPECT_EQ(checks, 10'000u);
  EXPECT_LE(longest, 128u);
  backend().denies = nullptr;
}

}  // namespace
}  // namespace quorate::test
