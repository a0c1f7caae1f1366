#include "auth/policy.h"

#include <algorithm>
#include <iterator>
#include <set>

#include "api/messages_inspect.h"
#include "telemetry/root_samples.h"
#include "v2/request.h"

namespace quorate::auth {
namespace {

using api::Error;
using Id = api::MethodId;

constexpr std::string_view kAllKeys("\0", 1);  // as both a key and a range end
constexpr RoleSet kOnCall = kMonitor | kOperator;

void add(const api::RangeRequest& r, Access* out) { out->keys.push_back({r.key, r.range_end, false}); }

void add(const api::MemberRequest& r, Access* out) {
  for (const std::string_view name : r.metrics)
    if (telemetry::is_root_sample(name)) out->level = Level::kRoot;
}

void add(const api::PutRequest& r, Access* out) {
  out->keys.push_back({r.key, {}, true});
  if (r.prev_kv) out->keys.push_back({r.key, {}, false});
  if (r.lease != 0) out->leases.push_back({r.lease, true});
}

void add(const api::DeleteRangeRequest& r, Access* out) {
  out->keys.push_back({.key = r.key, .range_end = r.range_end, .write = true, .deletes = true});
  if (r.prev_kv) out->keys.push_back({r.key, r.range_end, false});
}

// Both branches, at every depth. The decoder limits the depth.
void add(const api::TxnRequest& txn, Access* out) {
  for (const api::Compare& compare : txn.compare)
    out->keys.push_back({compare.key, compare.range_end, false});
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const api::RequestOp& op : *branch) {
      switch (op.request_case) {
        case api::RequestOp::RequestCase::kRequestRange:
          add(*op.request_range, out);
          break;
        case api::RequestOp::RequestCase::kRequestPut:
          add(*op.request_put, out);
          break;
        case api::RequestOp::RequestCase::kRequestDeleteRange:
          add(*op.request_delete_range, out);
          break;
        case api::RequestOp::RequestCase::kRequestTxn:
          add(*op.request_txn, out);
          break;
        case api::RequestOp::RequestCase::kNone:
          break;
      }
    }
  }
}

void add(const api::WatchRequest& r, Access* out) {
  if (r.request_union_case != api::WatchRequest::RequestUnionCase::kCreateRequest) {
    out->level = Level::kPublic;  // it concerns only the stream's own watches
    return;
  }
  // The same substitution as in watch::Stream::create.
  const std::string_view key =
      r.create_request->key.empty() ? std::string_view("\0", 1) : r.create_request->key;
  out->keys.push_back({key, r.create_request->range_end, false});
}

void add(const api::LeaseRevokeRequest& r, Access* out) { out->leases.push_back({r.ID, true}); }
void add(const api::LeaseKeepAliveRequest& r, Access* out) { out->leases.push_back({r.ID, true}); }
void add(const api::LeaseTimeToLiveRequest& r, Access* out) {
  if (r.keys) out->leases.push_back({r.ID, false});
}
void add(const api::LeaseLeasesRequest&, Access* out) { out->reads_all_leases = true; }

void add(const api::AlarmRequest& r, Access* out) {
  using Action = api::AlarmRequest::AlarmAction;
  if (r.action == Action::kGet) return;
  out->level = Level::kRoot;
  // A CORRUPT alarm is the fence of a promotion. An operator who lifted it would leave two primaries.
  if (r.alarm == api::AlarmType::kCorrupt &&
      (r.action == Action::kActivate || r.action == Action::kDeactivate))
    out->roles = kStandby;
  if (r.alarm == api::AlarmType::kNoSpace && r.action == Action::kDeactivate) out->roles = kOperator;
}

void add(const api::AuthUserGetRequest& r, Access* out) {
  out->user = r.name;
  out->allows_subject = true;
}
void add(const api::AuthRoleGetRequest& r, Access* out) {
  out->role = r.role;
  out->allows_subject = true;
}
void add(const api::AuthUserAddRequest& r, Access* out) { out->user = r.name; }
void add(const api::AuthUserDeleteRequest& r, Access* out) { out->user = r.name; }
void add(const api::AuthUserChangePasswordRequest& r, Access* out) { out->user = r.name; }
void add(const api::AuthUserGrantRoleRequest& r, Access* out) { out->user = r.user, out->role = r.role; }
void add(const api::AuthUserRevokeRoleRequest& r, Access* out) { out->user = r.name, out->role = r.role; }
void add(const api::AuthRoleAddRequest& r, Access* out) { out->role = r.name; }
void add(const api::AuthRoleDeleteRequest& r, Access* out) { out->role = r.role; }
void add(const api::AuthRoleGrantPermissionRequest& r, Access* out) {
  out->role = r.name;
  if (r.perm == nullptr) return;
  using Type = api::Permission::Type;
  if (r.perm->permType != Type::kWrite) out->keys.push_back({r.perm->key, r.perm->range_end, false});
  if (r.perm->permType != Type::kRead) out->keys.push_back({r.perm->key, r.perm->range_end, true});
}
void add(const api::AuthRoleRevokePermissionRequest& r, Access* out) {
  out->role = r.role;
  for (const bool write : {false, true}) out->keys.push_back({r.key, r.range_end, write});
}

template <typename Request>
wire::DecodeError by(std::string_view bytes, wire::Arena& arena, Access* out) {
  Request request;
  const wire::DecodeError error = wire::decode(&request, bytes, arena);
  if (error == wire::DecodeError::kNone) add(request, out);
  return error;
}

wire::DecodeError reads_all_keys(std::string_view, wire::Arena&, Access* out) {
  out->keys.push_back({kAllKeys, kAllKeys, false});
  return wire::DecodeError::kNone;
}

wire::DecodeError reads_all_values(std::string_view bytes, wire::Arena& arena, Access* out) {
  out->roles_need_keys = true;
  return reads_all_keys(bytes, arena, out);
}

wire::DecodeError reads_prefix(std::string_view bytes, wire::Arena& arena, Access* out) {
  api::UsageRequest r;
  if (const auto error = wire::decode(&r, bytes, arena); error != wire::DecodeError::kNone) return error;
  if (r.prefix.empty()) return reads_all_keys(bytes, arena, out);
  out->keys.push_back({r.prefix, arena.copy(api::prefix_end(r.prefix)), false});
  return wire::DecodeError::kNone;
}

// A path is checked as a key, and what lies below it as a prefix. A write returns the previous node, so it
// reads, too, unless it is unconditional and omits the nodes.
wire::DecodeError by_v2(std::string_view bytes, wire::Arena& arena, Access* out) {
  using v2::Action;
  v2::Request r;
  if (!v2::decode(bytes, &r)) return wire::DecodeError::kMalformed;
  const bool appends = r.action == Action::kAppend;
  const bool is_blind =
      appends || (r.omits_nodes &&
                  (r.action == Action::kSet || r.action == Action::kCreate || r.action == Action::kUpdate));
  const auto add_range = [&](std::string_view key, std::string_view range_end) {
    if (r.action != Action::kGet) out->keys.push_back({key, range_end, true});
    if (!is_blind) out->keys.push_back({key, range_end, false});
  };
  if (!appends) add_range(arena.copy(r.path), {});
  if (appends || r.recursive || (r.directory && r.action != Action::kGet)) {
    const std::string prefix = v2::child_prefix(r.path);
    add_range(arena.copy(prefix), arena.copy(api::prefix_end(prefix)));
  }
  return wire::DecodeError::kNone;
}

struct Policy {
  Id id;
  Level level;
  // The built-in roles that unlock it. No method that is checked at apply may have any.
  RoleSet roles;
  // Null: the request's contents do not matter.
  wire::DecodeError (*expand)(std::string_view, wire::Arena&, Access*) = nullptr;
};

// Lock and Election consist of KV, Lease and Watch calls, each of which is authorized for the same caller.
constexpr Policy kPolicies[] = {
    {Id::kKVRange, Level::kUser, kNoRole, by<api::RangeRequest>},
    {Id::kKVRangeStream, Level::kUser, kNoRole, by<api::RangeRequest>},
    {Id::kKVPut, Level::kUser, kNoRole, by<api::PutRequest>},
    {Id::kKVDeleteRange, Level::kUser, kNoRole, by<api::DeleteRangeRequest>},
    {Id::kKVTxn, Level::kUser, kNoRole, by<api::TxnRequest>},
    {Id::kKVCompact, Level::kRoot, kOperator | kStandby},
    {Id::kWatch, Level::kUser, kNoRole, by<api::WatchRequest>},
    {Id::kLeaseGrant, Level::kUser, kNoRole},
    {Id::kLeaseRevoke, Level::kUser, kNoRole, by<api::LeaseRevokeRequest>},
    {Id::kLeaseKeepAlive, Level::kUser, kNoRole, by<api::LeaseKeepAliveRequest>},
    {Id::kLeaseTimeToLive, Level::kUser, kNoRole, by<api::LeaseTimeToLiveRequest>},
    {Id::kLeaseLeases, Level::kUser, kNoRole, by<api::LeaseLeasesRequest>},
    {Id::kClusterMemberAdd, Level::kRoot, kNoRole},
    {Id::kClusterMemberRemove, Level::kRoot, kNoRole},
    {Id::kClusterMemberUpdate, Level::kRoot, kNoRole},
    {Id::kClusterMemberList, Level::kUser, kNoRole},
    {Id::kClusterMemberPromote, Level::kRoot, kNoRole},
    {Id::kMaintenanceAlarm, Level::kUser, kNoRole, by<api::AlarmRequest>},
    {Id::kMaintenanceStatus, Level::kUser, kNoRole},
    {Id::kMaintenanceDefragment, Level::kRoot, kOperator},
    {Id::kMaintenanceHash, Level::kRoot, kOperator},
    {Id::kMaintenanceHashKV, Level::kRoot, kOperator | kStandby},
    {Id::kMaintenanceSnapshot, Level::kRoot, kBackup | kStandby, reads_all_values},
    {Id::kMaintenanceMoveLeader, Level::kRoot, kOperator},
    {Id::kMaintenanceDowngrade, Level::kRoot, kNoRole},
    {Id::kAuthEnable, Level::kRoot, kNoRole},
    {Id::kAuthDisable, Level::kRoot, kNoRole},
    {Id::kAuthStatus, Level::kPublic, kNoRole},
    {Id::kAuthenticate, Level::kPublic, kNoRole},
    {Id::kAuthUserAdd, Level::kRoot, kNoRole, by<api::AuthUserAddRequest>},
    {Id::kAuthUserGet, Level::kRoot, kOnCall | kStandby, by<api::AuthUserGetRequest>},
    {Id::kAuthUserList, Level::kRoot, kOnCall},
    {Id::kAuthUserDelete, Level::kRoot, kNoRole, by<api::AuthUserDeleteRequest>},
    {Id::kAuthUserChangePassword, Level::kRoot, kNoRole, by<api::AuthUserChangePasswordRequest>},
    {Id::kAuthUserGrantRole, Level::kRoot, kNoRole, by<api::AuthUserGrantRoleRequest>},
    {Id::kAuthUserRevokeRole, Level::kRoot, kNoRole, by<api::AuthUserRevokeRoleRequest>},
    {Id::kAuthRoleAdd, Level::kRoot, kNoRole, by<api::AuthRoleAddRequest>},
    {Id::kAuthRoleGet, Level::kRoot, kOnCall | kStandby, by<api::AuthRoleGetRequest>},
    {Id::kAuthRoleList, Level::kRoot, kOnCall | kBackup | kStandby},
    {Id::kAuthRoleDelete, Level::kRoot, kNoRole, by<api::AuthRoleDeleteRequest>},
    {Id::kAuthRoleGrantPermission, Level::kRoot, kNoRole, by<api::AuthRoleGrantPermissionRequest>},
    {Id::kAuthRoleRevokePermission, Level::kRoot, kNoRole, by<api::AuthRoleRevokePermissionRequest>},
    {Id::kLock, Level::kUser, kNoRole},
    {Id::kLockUnlock, Level::kUser, kNoRole},
    {Id::kElectionCampaign, Level::kUser, kNoRole},
    {Id::kElectionProclaim, Level::kUser, kNoRole},
    {Id::kElectionLeader, Level::kUser, kNoRole},
    {Id::kElectionObserve, Level::kUser, kNoRole},
    {Id::kElectionResign, Level::kUser, kNoRole},
    {Id::kHealthCheck, Level::kPublic, kNoRole},
    {Id::kHealthList, Level::kPublic, kNoRole},
    {Id::kHealthWatch, Level::kPublic, kNoRole},
    {Id::kV2Read, Level::kUser, kNoRole, by_v2},
    {Id::kV2Write, Level::kUser, kNoRole, by_v2},
    {Id::kV2Watch, Level::kUser, kNoRole, by_v2},
    {Id::kV2Statistics, Level::kUser, kNoRole},
    {Id::kStandbyStatus, Level::kRoot, kOnCall | kStandby},
    {Id::kStandbyPromote, Level::kRoot, kNoRole},
    {Id::kInspectUsage, Level::kUser, kOnCall, reads_prefix},
    {Id::kInspectMember, Level::kUser, kOnCall, by<api::MemberRequest>},
    {Id::kInspectLoad, Level::kRoot, kOnCall, reads_all_keys},
};
static_assert(api::lists_every_method(kPolicies), "every method needs a policy, in the order of MethodId");

bool has_one_of(RoleSet wanted, const AuthStore& store, const Principal& principal) {
  return std::ranges::any_of(kBuiltInRoles, [&](const BuiltInRole& role) {
    // An external user's group must not count before root has decided that it does.
    return (wanted & role.bit) != 0 && store.roles().contains(role.name) &&
           std::ranges::count(roles_of(store, principal), role.name) != 0;
  });
}

bool covers_lease(const KeySetUnion& granted, const lease::Lessor& lessor, int64_t id) {
  const lease::Lessor::Keys* keys = lessor.keys(id);
  return keys == nullptr || granted.covers(*keys);
}

}  // namespace

Level level_of(Id method) { return kPolicies[static_cast<size_t>(method)].level; }

wire::DecodeError expand(Id method, std::string_view request, wire::Arena& arena, Access* out) {
  const Policy& policy = kPolicies[static_cast<size_t>(method)];
  out->level = policy.level;
  out->roles = policy.roles;
  return policy.expand == nullptr ? wire::DecodeError::kNone : policy.expand(request, arena, out);
}

std::string system_identity(const AuthStore& store) {
  return store.enabled() ? encode_identity({.system = true}) : "";
}

bool has_current_password(const AuthStore& store, const Principal& principal) {
  if (principal.password_id == 0) return true;
  const User* user = store.find_user(principal.name);
  return user != nullptr && user->password_id == principal.password_id;
}

bool has_same_password(const AuthStore& store, const Identity& identity) {
  if (has_current_password(store, identity.principal)) return true;
  const User* user = store.find_user(identity.principal.name);
  return user != nullptr && user->password_series == identity.password_series;
}

void add_lease_keys(const lease::Lessor& lessor, Access* access) {
  std::set<int64_t> seen;  // a transaction may name one lease many times
  for (const Access::Lease& lease : access->leases) {
    const lease::Lessor::Keys* keys = lessor.keys(lease.id);
    if (keys == nullptr || !seen.insert(lease.id).second) continue;
    for (const std::string& key : *keys) access->keys.push_back({key, {}, lease.write});
  }
}

const std::vector<std::string>& roles_of(const AuthStore& store, const Principal& principal) {
  if (principal.external) return principal.groups;
  // As in etcd, a certificate that names no user is an identity without roles.
  static const std::vector<std::string> kNoRoles;
  const User* user = store.find_user(principal.name);
  return user != nullptr ? user->roles : kNoRoles;
}

std::optional<Error> check(const AuthStore& store, const lease::Lessor& lessor, const Identity* identity,
                           const Access& access) {
  if (access.level == Level::kPublic) return std::nullopt;
  if (identity == nullptr) return Error::kUserEmpty;
  if (identity->system) return std::nullopt;
  const Principal& principal = identity->principal;
  const Grants grants = store.grants_of(principal);
  if (grants.root) return std::nullopt;
  const bool has_role = access.roles != kNoRole && has_one_of(access.roles, store, principal);
  if (has_role && !access.roles_need_keys) return std::nullopt;

  if (access.level == Level::kRoot && !has_role) {
    const User* user = principal.external ? nullptr : store.find_user(principal.name);
    if (!principal.external && user == nullptr) return Error::kUserNotFound;
    const std::vector<std::string>& roles = roles_of(store, principal);
    const bool is_subject = (user != nullptr && access.user == principal.name) ||
                            std::find(roles.begin(), roles.end(), access.role) != roles.end();
    return access.allows_subject && is_subject ? std::nullopt : std::optional(Error::kPermissionDenied);
  }
  for (const KeyAccess& keys : access.keys) {
    if (!(keys.write ? grants.write : grants.read).covers(api::Interval::of(keys.key, keys.range_end)))
      return Error::kPermissionDenied;
  }
  for (const Access::Lease& lease : access.leases) {
    if (!covers_lease(lease.write ? grants.write : grants.read, lessor, lease.id))
      return Error::kPermissionDenied;
  }
  if (access.reads_all_leases) {
    for (const lease::LeaseId id : lessor.by_remaining_time()) {
      if (!covers_lease(grants.read, lessor, id)) return Error::kPermissionDenied;
    }
  }
  return std::nullopt;
}

}  // namespace quorate::auth
