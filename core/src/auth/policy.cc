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
  if (r.action != api::AlarmRequest::AlarmAction::kGet) out->level = Level::kRoot;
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
  constexpr std::string_view kAll("\0", 1);
  out->keys.push_back({kAll, kAll, false});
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
  // Null: the request's contents do not matter.
  wire::DecodeError (*expand)(std::string_view, wire::Arena&, Access*) = nullptr;
};

// Lock and Election consist of KV, Lease and Watch calls, each of which is authorized for the same caller.
constexpr Policy kPolicies[] = {
    {Id::kKVRange, Level::kUser, by<api::RangeRequest>},
    {Id::kKVRangeStream, Level::kUser, by<api::RangeRequest>},
    {Id::kKVPut, Level::kUser, by<api::PutRequest>},
    {Id::kKVDeleteRange, Level::kUser, by<api::DeleteRangeRequest>},
    {Id::kKVTxn, Level::kUser, by<api::TxnRequest>},
    {Id::kKVCompact, Level::kRoot},
    {Id::kWatch, Level::kUser, by<api::WatchRequest>},
    {Id::kLeaseGrant, Level::kUser},
    {Id::kLeaseRevoke, Level::kUser, by<api::LeaseRevokeRequest>},
    {Id::kLeaseKeepAlive, Level::kUser, by<api::LeaseKeepAliveRequest>},
    {Id::kLeaseTimeToLive, Level::kUser, by<api::LeaseTimeToLiveRequest>},
    {Id::kLeaseLeases, Level::kUser, by<api::LeaseLeasesRequest>},
    {Id::kClusterMemberAdd, Level::kRoot},
    {Id::kClusterMemberRemove, Level::kRoot},
    {Id::kClusterMemberUpdate, Level::kRoot},
    {Id::kClusterMemberList, Level::kUser},
    {Id::kClusterMemberPromote, Level::kRoot},
    {Id::kMaintenanceAlarm, Level::kUser, by<api::AlarmRequest>},
    {Id::kMaintenanceStatus, Level::kUser},
    {Id::kMaintenanceDefragment, Level::kRoot},
    {Id::kMaintenanceHash, Level::kRoot},
    {Id::kMaintenanceHashKV, Level::kRoot},
    {Id::kMaintenanceSnapshot, Level::kRoot, reads_all_keys},
    {Id::kMaintenanceMoveLeader, Level::kRoot},
    {Id::kMaintenanceDowngrade, Level::kRoot},
    {Id::kAuthEnable, Level::kRoot},
    {Id::kAuthDisable, Level::kRoot},
    {Id::kAuthStatus, Level::kPublic},
    {Id::kAuthenticate, Level::kPublic},
    {Id::kAuthUserAdd, Level::kRoot, by<api::AuthUserAddRequest>},
    {Id::kAuthUserGet, Level::kRoot, by<api::AuthUserGetRequest>},
    {Id::kAuthUserList, Level::kRoot},
    {Id::kAuthUserDelete, Level::kRoot, by<api::AuthUserDeleteRequest>},
    {Id::kAuthUserChangePassword, Level::kRoot, by<api::AuthUserChangePasswordRequest>},
    {Id::kAuthUserGrantRole, Level::kRoot, by<api::AuthUserGrantRoleRequest>},
    {Id::kAuthUserRevokeRole, Level::kRoot, by<api::AuthUserRevokeRoleRequest>},
    {Id::kAuthRoleAdd, Level::kRoot, by<api::AuthRoleAddRequest>},
    {Id::kAuthRoleGet, Level::kRoot, by<api::AuthRoleGetRequest>},
    {Id::kAuthRoleList, Level::kRoot},
    {Id::kAuthRoleDelete, Level::kRoot, by<api::AuthRoleDeleteRequest>},
    {Id::kAuthRoleGrantPermission, Level::kRoot, by<api::AuthRoleGrantPermissionRequest>},
    {Id::kAuthRoleRevokePermission, Level::kRoot, by<api::AuthRoleRevokePermissionRequest>},
    {Id::kLock, Level::kUser},
    {Id::kLockUnlock, Level::kUser},
    {Id::kElectionCampaign, Level::kUser},
    {Id::kElectionProclaim, Level::kUser},
    {Id::kElectionLeader, Level::kUser},
    {Id::kElectionObserve, Level::kUser},
    {Id::kElectionResign, Level::kUser},
    {Id::kHealthCheck, Level::kPublic},
    {Id::kHealthList, Level::kPublic},
    {Id::kHealthWatch, Level::kPublic},
    {Id::kV2Read, Level::kUser, by_v2},
    {Id::kV2Write, Level::kUser, by_v2},
    {Id::kV2Watch, Level::kUser, by_v2},
    {Id::kV2Statistics, Level::kUser},
    {Id::kStandbyStatus, Level::kRoot},
    {Id::kStandbyPromote, Level::kRoot},
    {Id::kInspectUsage, Level::kRoot, reads_all_keys},
    {Id::kInspectMember, Level::kUser, by<api::MemberRequest>},
    {Id::kInspectLoad, Level::kRoot, reads_all_keys},
};
static_assert(api::lists_every_method(kPolicies), "every method needs a policy, in the order of MethodId");

bool covers_lease(const KeySetUnion& granted, const lease::Lessor& lessor, int64_t id) {
  const lease::Lessor::Keys* keys = lessor.keys(id);
  return keys == nullptr || granted.covers(*keys);
}

}  // namespace

Level level_of(Id method) { return kPolicies[static_cast<size_t>(method)].level; }

wire::DecodeError expand(Id method, std::string_view request, wire::Arena& arena, Access* out) {
  const Policy& policy = kPolicies[static_cast<size_t>(method)];
  out->level = policy.level;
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

  if (access.level == Level::kRoot) {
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
