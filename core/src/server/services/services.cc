// Which function answers which method.
#include "server/services/services.h"

namespace quorate::server {
namespace {

using Id = api::MethodId;

struct Handlers {
  using Open = plugin::StreamReader* (*)(const NewCall&);
  constexpr Handlers(Id method, Handler serve) : id(method), unary(serve) {}
  constexpr Handlers(Id method, Open open) : id(method), stream(open) {}

  Id id;
  Handler unary = nullptr;
  Open stream = nullptr;
};

constexpr Handlers kHandlers[] = {
    {Id::kKVRange, kv::range},
    {Id::kKVRangeStream, kv::range_stream},
    {Id::kKVPut, kv::put},
    {Id::kKVDeleteRange, kv::remove},
    {Id::kKVTxn, kv::txn},
    {Id::kKVCompact, kv::compact},
    {Id::kWatch, watches::open},
    {Id::kLeaseGrant, leases::grant},
    {Id::kLeaseRevoke, leases::revoke},
    {Id::kLeaseKeepAlive, leases::keep_alive},
    {Id::kLeaseTimeToLive, leases::time_to_live},
    {Id::kLeaseLeases, leases::list},
    {Id::kClusterMemberAdd, cluster::change_members},
    {Id::kClusterMemberRemove, cluster::change_members},
    {Id::kClusterMemberUpdate, cluster::change_members},
    {Id::kClusterMemberList, cluster::member_list},
    {Id::kClusterMemberPromote, cluster::change_members},
    {Id::kMaintenanceAlarm, maintenance::alarm},
    {Id::kMaintenanceStatus, maintenance::status},
    {Id::kMaintenanceDefragment, maintenance::defragment},
    {Id::kMaintenanceHash, maintenance::hash},
    {Id::kMaintenanceHashKV, maintenance::hash_kv},
    {Id::kMaintenanceSnapshot, maintenance::snapshot},
    {Id::kMaintenanceMoveLeader, maintenance::move_leader},
    {Id::kMaintenanceDowngrade, maintenance::downgrade},
    {Id::kAuthEnable, users::serve},
    {Id::kAuthDisable, users::serve},
    {Id::kAuthStatus, users::serve},
    {Id::kAuthenticate, users::serve},
    {Id::kAuthUserAdd, users::serve},
    {Id::kAuthUserGet, users::serve},
    {Id::kAuthUserList, users::serve},
    {Id::kAuthUserDelete, users::serve},
    {Id::kAuthUserChangePassword, users::serve},
    {Id::kAuthUserGrantRole, users::serve},
    {Id::kAuthUserRevokeRole, users::serve},
    {Id::kAuthRoleAdd, users::serve},
    {Id::kAuthRoleGet, users::serve},
    {Id::kAuthRoleList, users::serve},
    {Id::kAuthRoleDelete, users::serve},
    {Id::kAuthRoleGrantPermission, users::serve},
    {Id::kAuthRoleRevokePermission, users::serve},
    {Id::kLock, locks::lock},
    {Id::kLockUnlock, locks::unlock},
    {Id::kElectionCampaign, elections::campaign},
    {Id::kElectionProclaim, elections::proclaim},
    {Id::kElectionLeader, elections::leader},
    {Id::kElectionObserve, elections::observe},
    {Id::kElectionResign, elections::resign},
    {Id::kHealthCheck, health::check},
    {Id::kHealthList, health::list},
    {Id::kHealthWatch, health::watch},
    {Id::kV2Read, v2_api::read},
    {Id::kV2Write, v2_api::write},
    {Id::kV2Watch, v2_api::watch},
    {Id::kV2Statistics, v2_api::statistics},
    {Id::kStandbyStatus, standby_api::status},
    {Id::kStandbyPromote, standby_api::promote},
    {Id::kInspectUsage, inspect::usage},
    {Id::kInspectMember, inspect::member},
    {Id::kInspectLoad, inspect::cluster_load},
};
static_assert(api::lists_every_method(kHandlers), "each method needs a handler, in the order of MethodId");

const Handlers& handlers_of(Id id) { return kHandlers[static_cast<size_t>(id)]; }

}  // namespace

HandlerTable handler_table() {
  for (const api::Method& method : api::kMethods) {
    QUORATE_ASSERT((handlers_of(method.id).unary != nullptr) == (method.kind == api::MethodKind::kUnary),
                   "a handler is of its method's kind");
  }
  return {[](Id id) { return handlers_of(id).unary; },
          [](const NewCall& call) { return handlers_of(call.method.id).stream(call); }};
}

}  // namespace quorate::server
