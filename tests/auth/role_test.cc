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

}  // namespace
}  // namespace quorate::auth
