// The built-in roles: every method for every role, against the table in the manual.
#include <map>
#include <set>

#include "api/messages_inspect.h"
#include "support/auth/auth_rig.h"
#include "support/process.h"
#include "telemetry/root_samples.h"

namespace quorate::test {
namespace {

using AlarmAction = api::AlarmRequest::AlarmAction;

// In the order of the manual's columns, with the permission on all keys that the manual gives each.
constexpr std::pair<std::string_view, std::optional<Type>> kBuiltIn[] = {
    {"quorate:monitor", {}},
    {"quorate:operator", {}},
    {"quorate:backup", Type::kRead},
    {"quorate:standby", Type::kReadWrite}};

std::vector<std::string> parts_of(const std::string& text, const std::string& separator) {
  std::vector<std::string> parts;
  for (size_t at = 0; at <= text.size();) {
    const size_t end = std::min(text.find(separator, at), text.size());
    parts.push_back(text.substr(at, end - at));
    at = end + separator.size();
  }
  return parts;
}

// For each item of the first column, the roles that have a "yes".
std::map<std::string, std::set<std::string_view>> table_in_manual() {
  const std::string page = read_text(QUORATE_SOURCE_DIR "/docs/operate/roles.md");
  std::map<std::string, std::set<std::string_view>> table;
  for (std::string line : split_lines(page.substr(page.find("| Methods |")))) {
    if (!line.starts_with("| `")) continue;
    std::erase(line, '`');
    const std::vector<std::string> cells = parts_of(line, "|");
    for (const std::string& item : parts_of(cells.at(1).substr(1, cells.at(1).size() - 2), ", ")) {
      for (size_t i = 0; i < std::size(kBuiltIn); ++i) {
        if (has(cells.at(3 + i), "yes")) table[item].insert(kBuiltIn[i].first);
      }
    }
  }
  return table;
}

struct RoleProbe {
  std::string item;  // as the manual would name it
  Id method;
  plugin::Buffer request;
};

api::AlarmRequest alarm_request(AlarmAction action, api::AlarmType type) { return {action, 1, type}; }

std::vector<RoleProbe> role_probes() {
  std::vector<RoleProbe> probes;
  const auto add = [&](std::string item, Id method, const auto& request) {
    probes.push_back({std::move(item), method, wire::encode_to_buffer(request)});
  };
  for (const api::Method& method : api::kMethods) {
    std::string item(method.name());
    if (method.family == api::Family::kQuorate)
      item = std::string(method.service().substr(method.service().find('.') + 1)).append(".").append(item);
    if (method.id == Id::kInspectUsage) item += " of all keys";
    probes.push_back(
        {item, method.id, method.id == Id::kWatch ? plugin::Buffer::copy_of({"\n", 2}) : plugin::Buffer()});
  }
  std::string_view sample = telemetry::kCertificateUserMetric;
  add("Inspect.Member with names", Id::kInspectMember, api::MemberRequest{.metrics = {&sample, 1}});
  using enum api::AlarmType;
  add("Alarm to raise NOSPACE", Id::kMaintenanceAlarm, alarm_request(AlarmAction::kActivate, kNoSpace));
  add("Alarm to disarm NOSPACE", Id::kMaintenanceAlarm, alarm_request(AlarmAction::kDeactivate, kNoSpace));
  add("Alarm to raise CORRUPT", Id::kMaintenanceAlarm, alarm_request(AlarmAction::kActivate, kCorrupt));
  add("Alarm to disarm CORRUPT", Id::kMaintenanceAlarm, alarm_request(AlarmAction::kDeactivate, kCorrupt));
  add("Alarm to disarm NONE", Id::kMaintenanceAlarm, alarm_request(AlarmAction::kDeactivate, kNone));
  add("Alarm with an unknown action", Id::kMaintenanceAlarm, alarm_request(AlarmAction{7}, kCorrupt));
  return probes;
}

class BuiltInRoles : public AuthTest {
 protected:
  void SetUp() override { start_secured(); }

  // A user with a role of the same name.
  std::string holder_of(std::string_view role, std::optional<Type> all_keys = {}) {
    std::string token = user_with_role(role);
    if (all_keys) grant(role, *all_keys, kNoEnd, kNoEnd);
    return token;
  }
  bool is_allowed(const std::string& token, const RoleProbe& probe) {
    const std::string error = send(token, probe.method, probe.request);
    last->cancel();
    EXPECT_NE(error, kBadToken);
    return error != kDenied;
  }
};

TEST_F(BuiltInRoles, UnlockWhatTheManualSaysAndNothingElse) {
  const auto table = table_in_manual();
  const std::vector<RoleProbe> probes = role_probes();
  ASSERT_GE(table.size(), 17u);
  for (const auto& row : table)
    EXPECT_EQ(std::ranges::count(probes, row.first, &RoleProbe::item), 1) << row.first;

  for (const auto& [role, all_keys] : kBuiltIn) {
    const std::string holder = holder_of(role, all_keys);
    const std::string control = holder_of(std::string("like ").append(role), all_keys);
    const uint64_t auth_revision = replica(member).state().auth.revision();
    for (const size_t door : {rig.leader(), a_follower()}) {
      member = door;
      for (const RoleProbe& probe : probes) {
        SCOPED_TRACE(probe.item + " as " + std::string(role) + " at n" + std::to_string(door));
        const auto row = table.find(probe.item);
        const bool needs_no_role = is_allowed(control, probe);
        EXPECT_EQ(is_allowed(holder, probe),
                  needs_no_role || (row != table.end() && row->second.contains(role)));
        // Only the permission for all keys makes one of the table's rows needless.
        EXPECT_FALSE(needs_no_role && row != table.end() && !(all_keys && probe.method == Id::kInspectUsage));
      }
      EXPECT_EQ(
          as(holder, Id::kAuthUserGrantRole, api::AuthUserGrantRoleRequest{.user = role, .role = "root"}),
          kDenied);
      EXPECT_EQ(as(holder, Id::kAuthUserChangePassword,
                   api::AuthUserChangePasswordRequest{.name = "root", .password = "mine"}),
                kDenied);
    }
    EXPECT_EQ(replica(member).state().auth.revision(), auth_revision);
  }
}

TEST_F(BuiltInRoles, GrantNoKeys) {
  for (const auto& [role, all_keys] : kBuiltIn) {
    const std::string holder = holder_of(role);
    grant(role, Type::kRead, "a", kNoEnd);
    EXPECT_EQ(get(holder, "A"), kDenied) << role;
    EXPECT_EQ(put(holder, "a"), kDenied) << role;
    EXPECT_EQ(as(holder, Id::kMaintenanceSnapshot, api::SnapshotRequest()), kDenied) << role;
  }
}

TEST_F(BuiltInRoles, AnOperatorCannotLiftAFenceEvenWhereItWasAStandbyAMomentAgo) {
  const std::string on_call = holder_of("quorate:operator");
  (void)holder_of("quorate:standby");
  const api::AuthUserGrantRoleRequest also{.user = "quorate:operator", .role = "quorate:standby"};
  ASSERT_EQ(as(root, Id::kAuthUserGrantRole, also), "");
  ASSERT_EQ(
      as(on_call, Id::kMaintenanceAlarm, alarm_request(AlarmAction::kActivate, api::AlarmType::kCorrupt)),
      "");
  const size_t leader = rig.leader(), stale = a_follower();
  delay(stale);
  ASSERT_EQ(as(root, Id::kAuthUserRevokeRole, api::AuthUserRevokeRoleRequest{also.user, also.role}), "");
  ASSERT_EQ(replica(stale).state().auth.find_user(also.user)->roles.size(), 2u);
  for (const size_t door : {stale, leader}) {
    member = door;
    EXPECT_EQ(
        as(on_call, Id::kMaintenanceAlarm, alarm_request(AlarmAction::kDeactivate, api::AlarmType::kCorrupt)),
        kDenied);
  }
  EXPECT_TRUE(replica(leader).state().alarms.active(api::AlarmType::kCorrupt));
}

TEST_F(BuiltInRoles, AGroupCountsOnlyWhileTheRoleExists) {
  rig.member(member).auth->passwords["eve:pw"] = {.name = "eve", .groups = {"quorate:monitor"}};
  ASSERT_EQ(try_login("eve", "pw"), "");
  const std::string eve = token();
  EXPECT_EQ(as(eve, Id::kAuthUserList, api::AuthUserListRequest()), kDenied);
  ASSERT_EQ(as(root, Id::kAuthRoleAdd, api::AuthRoleAddRequest{.name = "quorate:monitor"}), "");
  EXPECT_EQ(as(eve, Id::kAuthUserList, api::AuthUserListRequest()), "");
  ASSERT_EQ(as(root, Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = "quorate:monitor"}), "");
  EXPECT_EQ(as(eve, Id::kAuthUserList, api::AuthUserListRequest()), kDenied);
}

TEST_F(BuiltInRoles, AnAuthorizerPluginStillDenies) {
  const std::string monitor = holder_of("quorate:monitor");
  rig.member(member).auth->denies = [](std::string_view method, auto) {
    return method.ends_with("/UserList");
  };
  EXPECT_EQ(as(monitor, Id::kAuthUserList, api::AuthUserListRequest()), kDenied);
}

TEST_F(BuiltInRoles, UsageNeedsThePrefixAndShowsAnEnclosingQuotaOnlyToItsReaders) {
  const std::string tenant = holder_of("tenant"), owner = holder_of("owner");
  const std::string monitor = holder_of("quorate:monitor");
  grant("tenant", Type::kRead, "/t/a/", "/t/a0");
  grant("owner", Type::kRead, "/t/", "/t0");
  for (const char* key : {"/t/a/1", "/t/b/1", "/t/b/2"}) ASSERT_EQ(put(root, key), "");
  const auto quotas_for = [&](const std::string& token) {
    EXPECT_EQ(as(token, Id::kInspectUsage, api::UsageRequest{.prefix = "/t/a/"}), "");
    const auto response = last->reply<api::UsageResponse>(arena);
    EXPECT_EQ(response.total->keys, 1u);
    return response.quotas.size();
  };
  for (const size_t door : {rig.leader(), a_follower()}) {
    member = door;
    rig.member(door).node->set_limits({.quotas = {{.prefix = "/t/", .keys = 100}}});
    EXPECT_EQ(quotas_for(tenant), 0u);
    EXPECT_EQ(quotas_for(owner), 1u);
    EXPECT_EQ(quotas_for(monitor), 1u);
    for (const char* prefix : {"", "/t/", "/t/a", "/t/b/"})
      EXPECT_EQ(as(tenant, Id::kInspectUsage, api::UsageRequest{.prefix = prefix}), kDenied) << prefix;
  }
  // A follower that has not heard of a revocation asks its leader.
  const size_t stale = a_follower();
  delay(stale);
  revoke("tenant", "/t/a/", "/t/a0");
  member = stale;
  EXPECT_EQ(as(tenant, Id::kInspectUsage, api::UsageRequest{.prefix = "/t/a/"}), kDenied);
}

}  // namespace
}  // namespace quorate::test
