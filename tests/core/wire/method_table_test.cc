// Pins the columns of the table of methods. A change here changes what a member does with a call.
#include <gtest/gtest.h>

#include <string>

#include "api/method.h"

namespace quorate::api {
namespace {

constexpr std::string_view kColumns = R"(
/etcdserverpb.KV/Range learner-if-serializable proxied type=Range
/etcdserverpb.KV/RangeStream ends-at-stop
/etcdserverpb.KV/Put proxied type=Put
/etcdserverpb.KV/DeleteRange proxied type=DeleteRange
/etcdserverpb.KV/Txn proxied type=Txn
/etcdserverpb.KV/Compact proxied type=Compaction
/etcdserverpb.Watch/Watch needs-log watch ends-at-stop
/etcdserverpb.Lease/LeaseGrant proxied type=LeaseGrant
/etcdserverpb.Lease/LeaseRevoke proxied type=LeaseRevoke
/etcdserverpb.Lease/LeaseKeepAlive open ends-at-stop survives-stall
/etcdserverpb.Lease/LeaseTimeToLive proxied
/etcdserverpb.Lease/LeaseLeases proxied
/etcdserverpb.Cluster/MemberAdd proxied type=MemberAdd
/etcdserverpb.Cluster/MemberRemove proxied type=MemberRemove
/etcdserverpb.Cluster/MemberUpdate proxied type=MemberUpdate
/etcdserverpb.Cluster/MemberList broken invalid peer-port proxied
/etcdserverpb.Cluster/MemberPromote proxied type=MemberPromote
/etcdserverpb.Maintenance/Alarm broken invalid proxied type=Alarm
/etcdserverpb.Maintenance/Status learner broken invalid
/etcdserverpb.Maintenance/Defragment asks-leader survives-stall
/etcdserverpb.Maintenance/Hash needs-store asks-leader
/etcdserverpb.Maintenance/HashKV needs-store asks-leader
/etcdserverpb.Maintenance/Snapshot learner broken asks-leader ends-at-stop
/etcdserverpb.Maintenance/MoveLeader asks-leader
/etcdserverpb.Maintenance/Downgrade proxied asks-leader type=Downgrade
/etcdserverpb.Auth/AuthEnable proxied type=AuthEnable
/etcdserverpb.Auth/AuthDisable proxied type=AuthDisable
/etcdserverpb.Auth/AuthStatus proxied
/etcdserverpb.Auth/Authenticate broken proxied type=Authenticate
/etcdserverpb.Auth/UserAdd proxied type=AuthUserAdd
/etcdserverpb.Auth/UserGet proxied type=AuthUserGet
/etcdserverpb.Auth/UserList proxied type=AuthUserList
/etcdserverpb.Auth/UserDelete proxied type=AuthUserDelete
/etcdserverpb.Auth/UserChangePassword proxied type=AuthUserChangePassword
/etcdserverpb.Auth/UserGrantRole proxied type=AuthUserGrantRole
/etcdserverpb.Auth/UserRevokeRole proxied type=AuthUserRevokeRole
/etcdserverpb.Auth/RoleAdd proxied type=AuthRoleAdd
/etcdserverpb.Auth/RoleGet proxied type=AuthRoleGet
/etcdserverpb.Auth/RoleList proxied type=AuthRoleList
/etcdserverpb.Auth/RoleDelete proxied type=AuthRoleDelete
/etcdserverpb.Auth/RoleGrantPermission proxied type=AuthRoleGrantPermission
/etcdserverpb.Auth/RoleRevokePermission proxied type=AuthRoleRevokePermission
/v3lockpb.Lock/Lock lock ends-at-stop
/v3lockpb.Lock/Unlock ends-at-stop
/v3electionpb.Election/Campaign lock ends-at-stop
/v3electionpb.Election/Proclaim ends-at-stop
/v3electionpb.Election/Leader ends-at-stop
/v3electionpb.Election/Observe observe ends-at-stop
/v3electionpb.Election/Resign ends-at-stop
/grpc.health.v1.Health/Check broken invalid
/grpc.health.v1.Health/List broken invalid
/grpc.health.v1.Health/Watch broken invalid open ends-at-stop survives-stall
/quorate.V2/Read v2 learner-if-serializable proxied
/quorate.V2/Write v2 proxied
/quorate.V2/Watch v2 needs-log watch ends-at-stop
/quorate.V2/Statistics v2 learner
/quoratepb.Standby/Status own broken proxied ends-at-stop
/quoratepb.Standby/Promote own broken proxied ends-at-stop
/quoratepb.Inspect/Usage own learner needs-store asks-leader
/quoratepb.Inspect/Member own learner broken invalid
/quoratepb.Inspect/Load own learner asks-leader
)";

std::string row_of(const Method& m) {
  std::string row(m.path);
  const auto add = [&row](bool holds, std::string_view word) {
    if (holds) row.append(" ").append(word);
  };
  add(m.family == Family::kV2, "v2");
  add(m.family == Family::kQuorate, "own");
  add(m.on_learner == OnLearner::kYes, "learner");
  add(m.on_learner == OnLearner::kIfSerializable, "learner-if-serializable");
  add(m.worst_state >= WorstState::kBroken, "broken");
  add(m.worst_state >= WorstState::kInvalid, "invalid");
  add(m.needs_data == NeedsData::kLog, "needs-log");
  add(m.needs_data == NeedsData::kStore, "needs-store");
  add(m.ports == Ports::kBoth, "peer-port");
  add(m.proxying == Proxying::kMayProxy, "proxied");
  add(m.on_follower == OnFollower::kAsksLeader, "asks-leader");
  add(m.lifetime == Lifetime::kAwaitsLock, "lock");
  add(m.lifetime == Lifetime::kOpenEnded, "open");
  add(m.lifetime == Lifetime::kObserves, "observe");
  add(m.lifetime == Lifetime::kWatches, "watch");
  add(m.at_stop == AtStop::kEnds, "ends-at-stop");
  add(m.at_stall == AtStall::kSurvives, "survives-stall");
  add(!m.duration_label.empty(), std::string("type=").append(m.duration_label));
  return row;
}

TEST(MethodTable, HasTheRecordedColumns) {
  std::string table = "\n";
  for (const Method& m : kMethods) table.append(row_of(m)).append("\n");
  EXPECT_EQ(table, std::string(kColumns));
}

TEST(MethodTable, FindsEachMethodByItsPaths) {
  for (const Method& m : kMethods) {
    EXPECT_EQ(&method(m.id), &m);
    EXPECT_EQ(find_method(m.path), &m);
    for (const std::string_view path : m.gateway) EXPECT_EQ(find_gateway(path), path.empty() ? nullptr : &m);
  }
}

}  // namespace
}  // namespace quorate::api
