// Finding the limit of a caller.
#include "load/limiter.h"

#include <gtest/gtest.h>

namespace quorate::load {
namespace {

TEST(LimiterTest, TheRolesOfAUserAreSearchedOncePerVersion) {
  CallerLimits limits;
  limits.limits.push_back({.subject = CallerLimit::Subject::kRole, .name = "limited", .watches = 1});
  Limiter limiter;
  limiter.set_limits(std::move(limits));
  std::vector<std::string> roles(1000, "free");
  const auto is_limited = [&](std::string_view user, uint64_t version) {
    return !limiter.check_watch(1, {.user = user, .roles = roles, .roles_version = version}, 1, 0).is_allowed;
  };
  EXPECT_FALSE(is_limited("alice", 1));
  roles.back() = "limited";
  EXPECT_FALSE(is_limited("alice", 1)) << "the roles were searched again";
  EXPECT_TRUE(is_limited("bob", 1));
  EXPECT_TRUE(is_limited("alice", 0));
  EXPECT_TRUE(is_limited("alice", 2));
}

struct Shares {
  uint64_t gets = 0, replay = 0, stream = 0;
};

// One caller with 300 kB/s asks for pieces of these sizes for 100 s; 0: not at all. Returns bytes per second.
Shares compete(const Shares& piece) {
  constexpr uint64_t kStepNs = 100'000'000, kSeconds = 100;
  Limiter limiter;
  limiter.set_limits({.limits = {{.subject = CallerLimit::Subject::kUser, .name = "u", .bytes = 300'000}}});
  const Client client{.user = "u"};
  Shares got;
  Estimates of_get = kNotCharged, of_stream{};
  for (uint64_t now = kStepNs; now <= kSeconds * 10 * kStepNs; now += kStepNs) {
    while (piece.gets != 0 && limiter.acquire(now, client, {}, Limiter::kMaxDelayNs, &of_get).is_allowed) {
      limiter.settle(now, client, {}, of_get, piece.gets);
      got.gets += piece.gets;
    }
    for (int i = 0; i < 1000; ++i) {
      if (limiter.revise(now, client, {.is_list = true}, got.stream + piece.stream, true, &of_stream)
              .is_allowed)
        got.stream += piece.stream;
      if (limiter.acquire_bytes(now, client, piece.replay).is_allowed) got.replay += piece.replay;
    }
  }
  return {got.gets / kSeconds, got.replay / kSeconds, got.stream / kSeconds};
}

TEST(LimiterTest, EachKindOfCallGetsAThirdOfTheBytes) {
  for (const Shares& piece : {Shares{10'000, 50'000, 64'000}, Shares{500'000, 100, 64'000}}) {
    const Shares got = compete(piece);
    for (const uint64_t share : {got.gets, got.replay, got.stream}) EXPECT_NEAR(share, 100'000, 10'000);
  }
}

TEST(LimiterTest, OneKindAloneGetsTheWholeRateAndNoMore) {
  EXPECT_NEAR(compete({.gets = 10'000}).gets, 300'000, 10'000);
  EXPECT_NEAR(compete({.replay = 50'000}).replay, 300'000, 10'000);
  EXPECT_NEAR(compete({.stream = 64'000}).stream, 300'000, 10'000);
}

}  // namespace
}  // namespace quorate::load
