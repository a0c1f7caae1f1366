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

}  // namespace
}  // namespace quorate::load
