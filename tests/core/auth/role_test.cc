// Roles as records and as sets of keys.
#include <gtest/gtest.h>
#include <malloc.h>

#include "auth/policy.h"
#include "support/dice.h"

namespace quorate::auth {
namespace {

using Type = api::Permission::Type;

// Members of different releases compare a hash of the record, so its bytes are fixed.
TEST(Role, ItsRecordIsThatOfASortedListOfPermissions) {
  constexpr uint64_t kSeed = 3;
  test::Dice dice(kSeed);
  const std::string_view bounds[] = {"a", "aa", "b", "c", "d", ""};
  Role role("name");
  std::vector<api::Permission> list;
  for (int step = 0; step < 2000; ++step) {
    const api::Permission p{static_cast<Type>(dice.below(3)), bounds[dice.below(5)], bounds[dice.below(6)]};
    const auto same = std::find_if(list.begin(), list.end(), [&](const api::Permission& other) {
      return other.key == p.key && other.range_end == p.range_end;
    });
    if (dice.below(3) == 0) {
      ASSERT_EQ(role.revoke(p.key, p.range_end), same != list.end());
      if (same != list.end()) list.erase(same);
    } else {
      role.grant(p);
      if (same != list.end()) {
        *same = p;
      } else {
        list.insert(
            std::find_if(list.begin(), list.end(), [&](const auto& other) { return other.key > p.key; }), p);
      }
    }
    const api::Role expected{.name = "name",
                             .keyPermission = {list.data(), static_cast<uint32_t>(list.size())}};
    ASSERT_EQ(role.record(), wire::encode_to_string(expected)) << "seed " << kSeed << ", step " << step;
  }
}

class Roles : public testing::Test {
 protected:
  template <typename Request>
  void apply(Change change, const Request& request) {
    ASSERT_FALSE(
        store.apply(change, wire::encode_to_string(request), [](std::string_view, std::string_view) {}));
  }
  void grant(std::string_view role, std::string_view key, std::string_view end = {}) {
    if (!store.roles().contains(role)) apply(Change::kRoleAdd, api::AuthRoleAddRequest{.name = role});
    const api::Permission permission{Type::kRead, key, end};
    apply(Change::kRoleGrantPermission,
          api::AuthRoleGrantPermissionRequest{.name = role, .perm = &permission});
  }
  bool may_read(std::vector<std::string> roles, std::string_view key, std::string_view end = {}) {
    const Identity identity{.principal = {.name = "user", .external = true, .groups = std::move(roles)}};
    return !check(store, lessor, &identity, {.level = Level::kUser, .keys = {{key, end, false}}});
  }
  // How many sets a check searches once the principal has made some calls.
  size_t sets_after_use(const Principal& principal) {
    for (int i = 0; i < 100; ++i) store.grants_of(principal);
    return store.grants_of(principal).read.size();
  }
  // Many of these changes fail.
  void change_at_random(test::Dice& dice) {
    const auto attempt = [&](Change change, const auto& request) {
      (void)store.apply(change, wire::encode_to_string(request), [](std::string_view, std::string_view) {});
    };
    const std::string user = std::to_string(dice.below(2)), role = std::to_string(dice.below(10));
    const std::string key = std::to_string(dice.below(kKeys));
    const api::Permission permission{static_cast<Type>(dice.below(3)), key};
    const uint64_t draw = dice.below(200);
    if (draw < 1) return attempt(Change::kUserDelete, api::AuthUserDeleteRequest{.name = user});
    if (draw < 4) return attempt(Change::kRoleDelete, api::AuthRoleDeleteRequest{.role = role});
    if (draw < 15) return attempt(Change::kUserAdd, api::AuthUserAddRequest{.name = user});
    if (draw < 40) return attempt(Change::kRoleAdd, api::AuthRoleAddRequest{.name = role});
    if (draw < 90) return attempt(Change::kUserGrantRole, api::AuthUserGrantRoleRequest{user, role});
    if (draw < 100) return attempt(Change::kUserRevokeRole, api::AuthUserRevokeRoleRequest{user, role});
    if (draw < 135)
      return attempt(Change::kRoleGrantPermission, api::AuthRoleGrantPermissionRequest{role, &permission});
    attempt(Change::kRoleRevokePermission, api::AuthRoleRevokePermissionRequest{role, key});
  }
  // Two bits for each of the keys of those changes: read and write.
  uint32_t allowed(const Principal& principal) {
    const Identity identity{.principal = principal};
    uint32_t bits = 0;
    for (uint32_t bit = 0; bit < 2 * kKeys; ++bit) {
      const std::string key = std::to_string(bit / 2);
      if (!check(store, lessor, &identity, {.level = Level::kUser, .keys = {{key, {}, bit % 2 == 1}}}))
        bits |= 1u << bit;
    }
    return bits;
  }

  static constexpr uint32_t kKeys = 8;
  AuthStore store;
  lease::Lessor lessor{1};
};

TEST_F(Roles, ARangeMayBeCoveredByPiecesOfSeveralRoles) {
  grant("odd", "a", "b");
  grant("even", "b", "d");
  grant("odd", "c", "e");
  grant("even", "e");
  grant("odd", "f", std::string_view("\0", 1));
  EXPECT_TRUE(may_read({"odd", "even"}, "a", std::string_view("e\0", 2)));
  EXPECT_FALSE(may_read({"odd", "even"}, "a", "g"));
  EXPECT_FALSE(may_read({"odd"}, "a", "e"));
  grant("even", "e", "f");
  EXPECT_TRUE(may_read({"even", "odd"}, "a", std::string_view("\0", 1)));
}

TEST_F(Roles, AnImportedPermissionWithAnEmptyKeyAllowsNothing) {
  api::Permission permission{Type::kRead, "", std::string_view("\0", 1)};
  ASSERT_TRUE(store.restore("auth/role/old", wire::encode_to_string(api::Role{"old", {&permission, 1}})));
  EXPECT_FALSE(may_read({"old"}, "a"));
}

TEST_F(Roles, ASharedRoleIsInMemoryOnce) {
  constexpr int kCount = 1000;
  for (int i = 0; i < kCount; ++i) {
    grant("shared", "/shared/" + std::to_string(i));
    grant(std::to_string(i), "/own/" + std::to_string(i));
  }
  const size_t before = mallinfo2().uordblks;
  for (int i = 0; i < kCount; ++i) ASSERT_TRUE(may_read({std::to_string(i), "shared"}, "/shared/7"));
  EXPECT_LT(mallinfo2().uordblks, before + (1u << 20));
}

TEST_F(Roles, ACheckSearchesFewSetsHoweverManyRolesTheCallerHas) {
  const Principal user{.name = "user"};
  Principal external{.name = "user", .external = true};
  apply(Change::kUserAdd, api::AuthUserAddRequest{.name = "user"});
  for (int i = 0; i < 1000; ++i) {
    const std::string role = std::to_string(i);
    grant(role, role);
    apply(Change::kUserGrantRole, api::AuthUserGrantRoleRequest{.user = "user", .role = role});
    if (i < 256) external.groups.push_back(role);
  }
  EXPECT_LE(sets_after_use(user), GrantCache::kMaxSets);
  EXPECT_LE(sets_after_use(external), GrantCache::kMaxSets);

  grant("unrelated", "key");
  EXPECT_LE(store.grants_of(user).read.size(), GrantCache::kMaxSets)
      << "another role's change undid the merge";
  grant("7", "key");
  EXPECT_EQ(store.grants_of(user).read.size(), 1000u) << "one check after a change does not pay for a merge";
  store.clear();
  EXPECT_FALSE(may_read(external.groups, "7"));
}

TEST_F(Roles, MergedPermissionsTakeBoundedMemory) {
  Principal principal{.name = "user", .external = true, .groups = {"own"}};
  for (int i = 0; i < 100; ++i) {
    principal.groups.push_back(std::to_string(i));
    grant(principal.groups.back(), std::to_string(i).append(1000, 'k'));
  }
  const size_t before = mallinfo2().uordblks;
  for (int i = 0; i < 400; ++i) {
    principal.groups[0] = std::to_string(1000 + i);
    sets_after_use(principal);
    ASSERT_TRUE(may_read(principal.groups, std::string("50").append(1000, 'k')));
  }
  EXPECT_LT(mallinfo2().uordblks, before + 2 * GrantCache::kMaxBytes);
}

TEST_F(Roles, ManyRolesAllowWhatEachDoesAndEveryLossIsReported) {
  constexpr uint64_t kSeed = 11;
  test::Dice dice(kSeed);
  const Principal principals[] = {
      {.name = "0"},
      {.name = "1"},
      {.name = "0", .external = true, .groups = {"6", "1", "4", "3", "2", "5", "0"}}};
  uint32_t before[3] = {};
  for (int step = 0; step < 5000; ++step) {
    const uint64_t since = store.generation();
    for (uint64_t n = 1 + dice.below(3); n != 0; --n) change_at_random(dice);
    for (size_t i = 0; i < 3; ++i) {
      uint32_t expected = 0;
      for (const std::string& role : roles_of(store, principals[i]))
        expected |= allowed({.external = true, .groups = {role}});
      ASSERT_EQ(allowed(principals[i]), expected) << "seed " << kSeed << ", step " << step;
      const bool has_lost = (std::exchange(before[i], expected) & ~expected) != 0;
      ASSERT_TRUE(!has_lost || store.may_have_revoked(since, principals[i]))
          << "seed " << kSeed << ", step " << step;
    }
  }
}

}  // namespace
}  // namespace quorate::auth
