// Which function answers which method.
#include "server/services/services.h"

namespace quorate::server {

namespace {

Handler handler_of(api::MethodId id) {
  using Id = api::MethodId;
  switch (id) {
    case Id::kKVRange:
      return kv::range;
    case Id::kKVPut:
      return kv::put;
    case Id::kKVDeleteRange:
      return kv::remove;
    case Id::kKVTxn:
      return kv::txn;
    case Id::kKVCompact:
      return kv::compact;
    case Id::kLeaseGrant:
      return leases::grant;
    case Id::kLeaseRevoke:
      return leases::revoke;
    case Id::kLeaseTimeToLive:
      return leases::time_to_live;
    case Id::kLeaseLeases:
      return leases::list;
    case Id::kClusterMemberList:
      return cluster::member_list;
    case Id::kClusterMemberAdd:
    case Id::kClusterMemberRemove:
    case Id::kClusterMemberUpdate:
    case Id::kClusterMemberPromote:
      return cluster::change_members;
    case Id::kMaintenanceAlarm:
      return maintenance::alarm;
    case Id::kMaintenanceStatus:
      return maintenance::status;
    case Id::kMaintenanceDefragment:
      return maintenance::defragment;
    case Id::kMaintenanceHash:
      return maintenance::hash;
    case Id::kMaintenanceHashKV:
      return maintenance::hash_kv;
    case Id::kMaintenanceMoveLeader:
      return maintenance::move_leader;
    case Id::kMaintenanceDowngrade:
      return maintenance::downgrade;
    case Id::kLock:
      return locks::lock;
    case Id::kLockUnlock:
      return locks::unlock;
    case Id::kElectionCampaign:
      return elections::campaign;
    case Id::kElectionProclaim:
      return elections::proclaim;
    case Id::kElectionLeader:
      return elections::leader;
    case Id::kElectionResign:
      return elections::resign;
    case Id::kHealthCheck:
      return health::check;
    case Id::kHealthList:
      return health::list;
    case Id::kV2Read:
      return v2_api::read;
    case Id::kV2Write:
      return v2_api::write;
    case Id::kV2Statistics:
      return v2_api::statistics;
    case Id::kStandbyStatus:
      return standby_api::status;
    case Id::kStandbyPromote:
      return standby_api::promote;
    case Id::kInspectUsage:
      return inspect::usage;
    case Id::kInspectMember:
      return inspect::member;
    case Id::kInspectLoad:
      return inspect::cluster_load;
    default:
      return api::method(id).service() == "etcdserverpb.Auth" ? users::serve : nullptr;
  }
}

plugin::StreamReader* make_stream(const NewCall& call) {
  switch (call.method.id) {
    case api::MethodId::kKVRangeStream:
      return kv::range_stream(call);
    case api::MethodId::kLeaseKeepAlive:
      return leases::keep_alive(call);
    case api::MethodId::kMaintenanceSnapshot:
      return maintenance::snapshot(call);
    case api::MethodId::kWatch:
      return watches::open(call);
    case api::MethodId::kElectionObserve:
      return elections::observe(call);
    case api::MethodId::kHealthWatch:
      return health::watch(call);
    case api::MethodId::kV2Watch:
      return v2_api::watch(call);
    default:
      return nullptr;
  }
}

}  // namespace

HandlerTable handler_table() { return {handler_of, make_stream}; }

}  // namespace quorate::server
