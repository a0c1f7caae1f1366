// The roles whose names unlock methods that otherwise need root. The table in policy.cc says which.
//
// They are ordinary roles in every other respect. A name counts only while a role of that name exists, and it
// grants no keys, because the permissions for keys are checked when an entry is applied, by every release.
//
// [thread-safe] It is constant.
#pragma once

#include <cstdint>
#include <string_view>

namespace quorate::auth {

// A set of built-in roles, as the union of the bits below.
using RoleSet = uint8_t;
inline constexpr RoleSet kNoRole = 0, kMonitor = 1, kOperator = 2, kBackup = 4, kStandby = 8;

struct BuiltInRole {
  RoleSet bit;
  std::string_view name;
};

inline constexpr BuiltInRole kBuiltInRoles[] = {{kMonitor, "quorate:monitor"},
                                                {kOperator, "quorate:operator"},
                                                {kBackup, "quorate:backup"},
                                                {kStandby, "quorate:standby"}};

}  // namespace quorate::auth
