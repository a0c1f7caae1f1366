// Describes every method that a member serves: its messages, when a call is admitted, and how it runs.
// method_table.cc has the rows. No column has a default, and nothing depends on the order of MethodId, which
// is neither stored nor sent. CONTRIBUTING.md lists the steps for a new method.
//
// [thread-safe] It is constant.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

#include "wire/table.h"

namespace quorate::api {

enum class MethodId : uint8_t {
  kKVRange,
  kKVRangeStream,
  kKVPut,
  kKVDeleteRange,
  kKVTxn,
  kKVCompact,
  kWatch,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseKeepAlive,
  kLeaseTimeToLive,
  kLeaseLeases,
  kClusterMemberAdd,
  kClusterMemberRemove,
  kClusterMemberUpdate,
  kClusterMemberList,
  kClusterMemberPromote,
  kMaintenanceAlarm,
  kMaintenanceStatus,
  kMaintenanceDefragment,
  kMaintenanceHash,
  kMaintenanceHashKV,
  kMaintenanceSnapshot,
  kMaintenanceMoveLeader,
  kMaintenanceDowngrade,
  kAuthEnable,
  kAuthDisable,
  kAuthStatus,
  kAuthenticate,
  kAuthUserAdd,
  kAuthUserGet,
  kAuthUserList,
  kAuthUserDelete,
  kAuthUserChangePassword,
  kAuthUserGrantRole,
  kAuthUserRevokeRole,
  kAuthRoleAdd,
  kAuthRoleGet,
  kAuthRoleList,
  kAuthRoleDelete,
  kAuthRoleGrantPermission,
  kAuthRoleRevokePermission,
  kLock,
  kLockUnlock,
  kElectionCampaign,
  kElectionProclaim,
  kElectionLeader,
  kElectionObserve,
  kElectionResign,
  kHealthCheck,
  kHealthList,
  kHealthWatch,
  kV2Read,
  kV2Write,
  kV2Watch,
  kV2Statistics,
  kStandbyStatus,
  kStandbyPromote,
  kInspectUsage,
  kInspectMember,
  kInspectLoad,
};
inline constexpr size_t kMethodCount = static_cast<size_t>(MethodId::kInspectLoad) + 1;

// Returns whether a table has one row for each method, so that a method's ID can index it.
template <typename Row, size_t Count>
constexpr bool lists_every_method(const Row (&rows)[Count]) {
  for (size_t i = 0; i < Count; ++i) {
    if (static_cast<size_t>(rows[i].id) != i) return false;
  }
  return Count == kMethodCount;
}

// ---- What a method is

enum class Family : uint8_t {
  kEtcd,     // Only these have gRPC metrics.
  kV2,       // The gateway calls it for the v2 API. It has no message tables, and no transport may call it.
  kQuorate,  // etcd does not have it.
};

// A client's call may have a v2 method only if its writer answers query() for this ID, which no transport
// does.
inline constexpr char kV2CallerId[] = "quorate.core.v2_caller";

enum class MethodKind : uint8_t { kUnary, kServerStream, kBidi };

struct MethodSignature {
  Family family;
  std::string_view path;  // such as "/etcdserverpb.KV/Put"
  MethodKind kind;
  const wire::MessageTable* request;
  const wire::MessageTable* response;
  std::array<std::string_view, 2> gateway;  // the paths of the JSON gateway, or empty
};

// ---- When a call is admitted

// Whether a learner serves it. If not, the call fails with Error::kNotSupportedForLearner.
enum class OnLearner : uint8_t { kNo, kYes, kIfSerializable };

// The worst state in which a member still serves it. Each includes those before it.
enum class WorstState : uint8_t {
  kHealthy,
  kBroken,   // A broken standby, from which an operator must be able to learn the cause and save the data.
  kInvalid,  // The member's own state is invalid.
};

// What a new member must have, because the method would otherwise respond from its empty state.
enum class NeedsData : uint8_t {
  kNone,   // The method reads no keys, or it waits, or it is proxied.
  kLog,    // Raft has delivered an entry. A founder's empty store is the cluster's first revision.
  kStore,  // The store has applied an entry.
};

// The peer port may be guarded differently, so it serves only what a new member needs to learn its ID.
enum class Ports : uint8_t { kClient, kBoth };

// Whether a member may pass the whole call to its leader.
enum class Proxying : uint8_t { kNoProxy, kMayProxy };

// Who authorizes the call at a follower. Administration that passes neither the log nor the leader must ask
// the leader, because the follower's users and roles may be stale.
enum class OnFollower : uint8_t { kDecides, kAsksLeader };

struct MethodAdmission {
  OnLearner on_learner;
  WorstState worst_state;
  NeedsData needs_data;
  Ports ports;
  Proxying proxying;
  OnFollower on_follower;
};

// ---- How a call runs

// Where the response comes from.
enum class Work : uint8_t {
  kLocal,       // This member's own state. It needs no quorum, and the server sets no time limit.
  kRead,        // A read index, unless the request says serializable or local.
  kReplicated,  // The log.
  kLeader,      // The leader, to which other members forward it.
  kComposite,   // Other calls, as for locks and elections.
};

// How long a call lasts, which decides what happens when its credentials end.
enum class Lifetime : uint8_t {
  kBounded,     // It ends with its work.
  kAwaitsLock,  // It waits for other clients.
  kOpenEnded,   // It lasts until the client ends it, and carries no keys.
  kObserves,    // It lasts until the client ends it, and carries the values of an election.
  kWatches,     // It lasts until the client ends it, and carries events, so the member must follow the log.
};

// Whether a member that stops lets the call finish, or ends it at once.
enum class AtStop : uint8_t { kDrains, kEnds };

// Whether the call goes on at a member whose disk has stalled.
enum class AtStall : uint8_t { kFails, kSurvives };

struct MethodExecution {
  Work work;
  Lifetime lifetime;
  AtStop at_stop;
  AtStall at_stall;
  // The label `type` of etcd_server_request_duration_seconds. If it is empty, the method has no such series.
  std::string_view duration_label;
};

struct Method : MethodSignature, MethodAdmission, MethodExecution {
  MethodId id;

  // The parts of `path`, such as "etcdserverpb.KV" and "Put".
  std::string_view service() const { return path.substr(1, path.rfind('/') - 1); }
  std::string_view name() const { return path.substr(path.rfind('/') + 1); }
};

extern const std::array<Method, kMethodCount> kMethods;

inline const Method& method(MethodId id) { return kMethods[static_cast<size_t>(id)]; }
inline bool is_etcd_rpc(MethodId id) { return method(id).family == Family::kEtcd; }
inline bool is_v2(MethodId id) { return method(id).family == Family::kV2; }
inline bool is_watch(MethodId id) { return method(id).lifetime == Lifetime::kWatches; }
inline bool is_standby(MethodId id) { return method(id).service() == "quoratepb.Standby"; }

const std::vector<std::reference_wrapper<const Method>>& etcd_methods();

// These return null for an unknown path. The first also finds the v2 methods; see kV2CallerId.
const Method* find_method(std::string_view path);
const Method* find_gateway(std::string_view path);

}  // namespace quorate::api
