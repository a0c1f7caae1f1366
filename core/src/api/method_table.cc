// The rows of api/method.h. They are three tables only because one would be too wide.
#include <algorithm>

#include "api/messages.h"
#include "api/messages_inspect.h"
#include "api/messages_standby.h"
#include "api/method.h"

namespace quorate::api {
namespace method_table {

using enum MethodId;
using enum Family;
using enum MethodKind;
using enum OnLearner;
using enum WorstState;
using enum NeedsData;
using enum Ports;
using enum Proxying;
using enum OnFollower;
using enum Work;
using enum Lifetime;
using enum AtStop;
using enum AtStall;

template <typename Columns>
struct Row {
  MethodId id;
  Columns columns;
};

// No column has a default.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wmissing-field-initializers"

template <typename Request, typename Response>
constexpr Row<MethodSignature> rpc(MethodId id, Family family, std::string_view path, MethodKind kind,
                                   std::array<std::string_view, 2> gateway) {
  return {id, {family, path, kind, &Request::kTable, &Response::kTable, gateway}};
}

constexpr Row<MethodSignature> kSignatures[] = {
    rpc<RangeRequest, RangeResponse>(kKVRange, kEtcd, "/etcdserverpb.KV/Range", kUnary, {"/v3/kv/range"}),
    rpc<RangeRequest, RangeStreamResponse>(kKVRangeStream, kEtcd, "/etcdserverpb.KV/RangeStream",
                                           kServerStream, {}),
    rpc<PutRequest, PutResponse>(kKVPut, kEtcd, "/etcdserverpb.KV/Put", kUnary, {"/v3/kv/put"}),
    rpc<DeleteRangeRequest, DeleteRangeResponse>(kKVDeleteRange, kEtcd, "/etcdserverpb.KV/DeleteRange",
                                                 kUnary, {"/v3/kv/deleterange"}),
    rpc<TxnRequest, TxnResponse>(kKVTxn, kEtcd, "/etcdserverpb.KV/Txn", kUnary, {"/v3/kv/txn"}),
    rpc<CompactionRequest, CompactionResponse>(kKVCompact, kEtcd, "/etcdserverpb.KV/Compact", kUnary,
                                               {"/v3/kv/compaction"}),
    rpc<WatchRequest, WatchResponse>(kWatch, kEtcd, "/etcdserverpb.Watch/Watch", kBidi, {"/v3/watch"}),
    rpc<LeaseGrantRequest, LeaseGrantResponse>(kLeaseGrant, kEtcd, "/etcdserverpb.Lease/LeaseGrant", kUnary,
                                               {"/v3/lease/grant"}),
    rpc<LeaseRevokeRequest, LeaseRevokeResponse>(kLeaseRevoke, kEtcd, "/etcdserverpb.Lease/LeaseRevoke",
                                                 kUnary, {"/v3/lease/revoke", "/v3/kv/lease/revoke"}),
    rpc<LeaseKeepAliveRequest, LeaseKeepAliveResponse>(
        kLeaseKeepAlive, kEtcd, "/etcdserverpb.Lease/LeaseKeepAlive", kBidi, {"/v3/lease/keepalive"}),
    rpc<LeaseTimeToLiveRequest, LeaseTimeToLiveResponse>(kLeaseTimeToLive, kEtcd,
                                                         "/etcdserverpb.Lease/LeaseTimeToLive", kUnary,
                                                         {"/v3/lease/timetolive", "/v3/kv/lease/timetolive"}),
    rpc<LeaseLeasesRequest, LeaseLeasesResponse>(kLeaseLeases, kEtcd, "/etcdserverpb.Lease/LeaseLeases",
                                                 kUnary, {"/v3/lease/leases", "/v3/kv/lease/leases"}),
    rpc<MemberAddRequest, MemberAddResponse>(kClusterMemberAdd, kEtcd, "/etcdserverpb.Cluster/MemberAdd",
                                             kUnary, {"/v3/cluster/member/add"}),
    rpc<MemberRemoveRequest, MemberRemoveResponse>(kClusterMemberRemove, kEtcd,
                                                   "/etcdserverpb.Cluster/MemberRemove", kUnary,
                                                   {"/v3/cluster/member/remove"}),
    rpc<MemberUpdateRequest, MemberUpdateResponse>(kClusterMemberUpdate, kEtcd,
                                                   "/etcdserverpb.Cluster/MemberUpdate", kUnary,
                                                   {"/v3/cluster/member/update"}),
    rpc<MemberListRequest, MemberListResponse>(kClusterMemberList, kEtcd, "/etcdserverpb.Cluster/MemberList",
                                               kUnary, {"/v3/cluster/member/list"}),
    rpc<MemberPromoteRequest, MemberPromoteResponse>(kClusterMemberPromote, kEtcd,
                                                     "/etcdserverpb.Cluster/MemberPromote", kUnary,
                                                     {"/v3/cluster/member/promote"}),
    rpc<AlarmRequest, AlarmResponse>(kMaintenanceAlarm, kEtcd, "/etcdserverpb.Maintenance/Alarm", kUnary,
                                     {"/v3/maintenance/alarm"}),
    rpc<StatusRequest, StatusResponse>(kMaintenanceStatus, kEtcd, "/etcdserverpb.Maintenance/Status", kUnary,
                                       {"/v3/maintenance/status"}),
    rpc<DefragmentRequest, DefragmentResponse>(kMaintenanceDefragment, kEtcd,
                                               "/etcdserverpb.Maintenance/Defragment", kUnary,
                                               {"/v3/maintenance/defragment"}),
    rpc<HashRequest, HashResponse>(kMaintenanceHash, kEtcd, "/etcdserverpb.Maintenance/Hash", kUnary,
                                   {"/v3/maintenance/hash"}),
    rpc<HashKVRequest, HashKVResponse>(kMaintenanceHashKV, kEtcd, "/etcdserverpb.Maintenance/HashKV", kUnary,
                                       {"/v3/maintenance/hashkv"}),
    rpc<SnapshotRequest, SnapshotResponse>(kMaintenanceSnapshot, kEtcd, "/etcdserverpb.Maintenance/Snapshot",
                                           kServerStream, {"/v3/maintenance/snapshot"}),
    rpc<MoveLeaderRequest, MoveLeaderResponse>(kMaintenanceMoveLeader, kEtcd,
                                               "/etcdserverpb.Maintenance/MoveLeader", kUnary,
                                               {"/v3/maintenance/transfer-leadership"}),
    rpc<DowngradeRequest, DowngradeResponse>(kMaintenanceDowngrade, kEtcd,
                                             "/etcdserverpb.Maintenance/Downgrade", kUnary,
                                             {"/v3/maintenance/downgrade"}),
    rpc<AuthEnableRequest, AuthEnableResponse>(kAuthEnable, kEtcd, "/etcdserverpb.Auth/AuthEnable", kUnary,
                                               {"/v3/auth/enable"}),
    rpc<AuthDisableRequest, AuthDisableResponse>(kAuthDisable, kEtcd, "/etcdserverpb.Auth/AuthDisable",
                                                 kUnary, {"/v3/auth/disable"}),
    rpc<AuthStatusRequest, AuthStatusResponse>(kAuthStatus, kEtcd, "/etcdserverpb.Auth/AuthStatus", kUnary,
                                               {"/v3/auth/status"}),
    rpc<AuthenticateRequest, AuthenticateResponse>(kAuthenticate, kEtcd, "/etcdserverpb.Auth/Authenticate",
                                                   kUnary, {"/v3/auth/authenticate"}),
    rpc<AuthUserAddRequest, AuthUserAddResponse>(kAuthUserAdd, kEtcd, "/etcdserverpb.Auth/UserAdd", kUnary,
                                                 {"/v3/auth/user/add"}),
    rpc<AuthUserGetRequest, AuthUserGetResponse>(kAuthUserGet, kEtcd, "/etcdserverpb.Auth/UserGet", kUnary,
                                                 {"/v3/auth/user/get"}),
    rpc<AuthUserListRequest, AuthUserListResponse>(kAuthUserList, kEtcd, "/etcdserverpb.Auth/UserList",
                                                   kUnary, {"/v3/auth/user/list"}),
    rpc<AuthUserDeleteRequest, AuthUserDeleteResponse>(
        kAuthUserDelete, kEtcd, "/etcdserverpb.Auth/UserDelete", kUnary, {"/v3/auth/user/delete"}),
    rpc<AuthUserChangePasswordRequest, AuthUserChangePasswordResponse>(
        kAuthUserChangePassword, kEtcd, "/etcdserverpb.Auth/UserChangePassword", kUnary,
        {"/v3/auth/user/changepw"}),
    rpc<AuthUserGrantRoleRequest, AuthUserGrantRoleResponse>(
        kAuthUserGrantRole, kEtcd, "/etcdserverpb.Auth/UserGrantRole", kUnary, {"/v3/auth/user/grant"}),
    rpc<AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse>(
        kAuthUserRevokeRole, kEtcd, "/etcdserverpb.Auth/UserRevokeRole", kUnary, {"/v3/auth/user/revoke"}),
    rpc<AuthRoleAddRequest, AuthRoleAddResponse>(kAuthRoleAdd, kEtcd, "/etcdserverpb.Auth/RoleAdd", kUnary,
                                                 {"/v3/auth/role/add"}),
    rpc<AuthRoleGetRequest, AuthRoleGetResponse>(kAuthRoleGet, kEtcd, "/etcdserverpb.Auth/RoleGet", kUnary,
                                                 {"/v3/auth/role/get"}),
    rpc<AuthRoleListRequest, AuthRoleListResponse>(kAuthRoleList, kEtcd, "/etcdserverpb.Auth/RoleList",
                                                   kUnary, {"/v3/auth/role/list"}),
    rpc<AuthRoleDeleteRequest, AuthRoleDeleteResponse>(
        kAuthRoleDelete, kEtcd, "/etcdserverpb.Auth/RoleDelete", kUnary, {"/v3/auth/role/delete"}),
    rpc<AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse>(
        kAuthRoleGrantPermission, kEtcd, "/etcdserverpb.Auth/RoleGrantPermission", kUnary,
        {"/v3/auth/role/grant"}),
    rpc<AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse>(
        kAuthRoleRevokePermission, kEtcd, "/etcdserverpb.Auth/RoleRevokePermission", kUnary,
        {"/v3/auth/role/revoke"}),
    rpc<LockRequest, LockResponse>(kLock, kEtcd, "/v3lockpb.Lock/Lock", kUnary, {"/v3/lock/lock"}),
    rpc<UnlockRequest, UnlockResponse>(kLockUnlock, kEtcd, "/v3lockpb.Lock/Unlock", kUnary,
                                       {"/v3/lock/unlock"}),
    rpc<CampaignRequest, CampaignResponse>(kElectionCampaign, kEtcd, "/v3electionpb.Election/Campaign",
                                           kUnary, {"/v3/election/campaign"}),
    rpc<ProclaimRequest, ProclaimResponse>(kElectionProclaim, kEtcd, "/v3electionpb.Election/Proclaim",
                                           kUnary, {"/v3/election/proclaim"}),
    rpc<LeaderRequest, LeaderResponse>(kElectionLeader, kEtcd, "/v3electionpb.Election/Leader", kUnary,
                                       {"/v3/election/leader"}),
    rpc<LeaderRequest, LeaderResponse>(kElectionObserve, kEtcd, "/v3electionpb.Election/Observe",
                                       kServerStream, {"/v3/election/observe"}),
    rpc<ResignRequest, ResignResponse>(kElectionResign, kEtcd, "/v3electionpb.Election/Resign", kUnary,
                                       {"/v3/election/resign"}),
    rpc<HealthCheckRequest, HealthCheckResponse>(kHealthCheck, kEtcd, "/grpc.health.v1.Health/Check", kUnary,
                                                 {}),
    rpc<HealthListRequest, HealthListResponse>(kHealthList, kEtcd, "/grpc.health.v1.Health/List", kUnary, {}),
    rpc<HealthCheckRequest, HealthCheckResponse>(kHealthWatch, kEtcd, "/grpc.health.v1.Health/Watch",
                                                 kServerStream, {}),
    {kV2Read, {kV2, "/quorate.V2/Read", kUnary, nullptr, nullptr, {}}},
    {kV2Write, {kV2, "/quorate.V2/Write", kUnary, nullptr, nullptr, {}}},
    {kV2Watch, {kV2, "/quorate.V2/Watch", kServerStream, nullptr, nullptr, {}}},
    {kV2Statistics, {kV2, "/quorate.V2/Statistics", kUnary, nullptr, nullptr, {}}},
    rpc<StandbyStatusRequest, StandbyResponse>(kStandbyStatus, kQuorate, "/quoratepb.Standby/Status", kUnary,
                                               {}),
    rpc<StandbyPromoteRequest, StandbyResponse>(kStandbyPromote, kQuorate, "/quoratepb.Standby/Promote",
                                                kUnary, {}),
    rpc<UsageRequest, UsageResponse>(kInspectUsage, kQuorate, "/quoratepb.Inspect/Usage", kUnary,
                                     {"/v3/inspect/usage"}),
    rpc<MemberRequest, MemberResponse>(kInspectMember, kQuorate, "/quoratepb.Inspect/Member", kUnary,
                                       {"/v3/inspect/member"}),
    rpc<LoadRequest, LoadResponse>(kInspectLoad, kQuorate, "/quoratepb.Inspect/Load", kUnary,
                                   {"/v3/inspect/load"}),
};

// clang-format off
constexpr Row<MethodAdmission> kAdmissions[] = {
    {kKVRange,                  {kIfSerializable, kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kKVRangeStream,            {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kKVPut,                    {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kKVDeleteRange,            {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kKVTxn,                    {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kKVCompact,                {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kWatch,                    {kNo,             kHealthy, kLog,   kClient, kNoProxy,  kDecides}},
    {kLeaseGrant,               {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kLeaseRevoke,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kLeaseKeepAlive,           {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kLeaseTimeToLive,          {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kLeaseLeases,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kClusterMemberAdd,         {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kClusterMemberRemove,      {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kClusterMemberUpdate,      {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kClusterMemberList,        {kNo,             kInvalid, kNone,  kBoth,   kMayProxy, kDecides}},
    {kClusterMemberPromote,     {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kMaintenanceAlarm,         {kNo,             kInvalid, kNone,  kClient, kMayProxy, kDecides}},
    {kMaintenanceStatus,        {kYes,            kInvalid, kNone,  kClient, kNoProxy,  kDecides}},
    {kMaintenanceDefragment,    {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kAsksLeader}},
    {kMaintenanceHash,          {kNo,             kHealthy, kStore, kClient, kNoProxy,  kAsksLeader}},
    {kMaintenanceHashKV,        {kNo,             kHealthy, kStore, kClient, kNoProxy,  kAsksLeader}},
    {kMaintenanceSnapshot,      {kYes,            kBroken,  kNone,  kClient, kNoProxy,  kAsksLeader}},
    {kMaintenanceMoveLeader,    {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kAsksLeader}},
    {kMaintenanceDowngrade,     {kNo,             kHealthy, kNone,  kClient, kMayProxy, kAsksLeader}},
    {kAuthEnable,               {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthDisable,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthStatus,               {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthenticate,             {kNo,             kBroken,  kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserAdd,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserGet,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserList,             {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserDelete,           {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserChangePassword,   {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserGrantRole,        {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthUserRevokeRole,       {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleAdd,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleGet,              {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleList,             {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleDelete,           {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleGrantPermission,  {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kAuthRoleRevokePermission, {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kLock,                     {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kLockUnlock,               {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kElectionCampaign,         {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kElectionProclaim,         {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kElectionLeader,           {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kElectionObserve,          {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kElectionResign,           {kNo,             kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kHealthCheck,              {kNo,             kInvalid, kNone,  kClient, kNoProxy,  kDecides}},
    {kHealthList,               {kNo,             kInvalid, kNone,  kClient, kNoProxy,  kDecides}},
    {kHealthWatch,              {kNo,             kInvalid, kNone,  kClient, kNoProxy,  kDecides}},
    {kV2Read,                   {kIfSerializable, kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kV2Write,                  {kNo,             kHealthy, kNone,  kClient, kMayProxy, kDecides}},
    {kV2Watch,                  {kNo,             kHealthy, kLog,   kClient, kNoProxy,  kDecides}},
    {kV2Statistics,             {kYes,            kHealthy, kNone,  kClient, kNoProxy,  kDecides}},
    {kStandbyStatus,            {kNo,             kBroken,  kNone,  kClient, kMayProxy, kDecides}},
    {kStandbyPromote,           {kNo,             kBroken,  kNone,  kClient, kMayProxy, kDecides}},
    {kInspectUsage,             {kYes,            kHealthy, kStore, kClient, kNoProxy,  kAsksLeader}},
    {kInspectMember,            {kYes,            kInvalid, kNone,  kClient, kNoProxy,  kDecides}},
    {kInspectLoad,              {kYes,            kHealthy, kNone,  kClient, kNoProxy,  kAsksLeader}},
};

constexpr Row<MethodExecution> kExecutions[] = {
    {kKVRange,                  {kRead,       kBounded,    kDrains, kFails,    "Range"}},
    {kKVRangeStream,            {kRead,       kBounded,    kEnds,   kFails,    ""}},
    {kKVPut,                    {kReplicated, kBounded,    kDrains, kFails,    "Put"}},
    {kKVDeleteRange,            {kReplicated, kBounded,    kDrains, kFails,    "DeleteRange"}},
    {kKVTxn,                    {kReplicated, kBounded,    kDrains, kFails,    "Txn"}},
    {kKVCompact,                {kReplicated, kBounded,    kDrains, kFails,    "Compaction"}},
    {kWatch,                    {kLocal,      kWatches,    kEnds,   kFails,    ""}},
    {kLeaseGrant,               {kReplicated, kBounded,    kDrains, kFails,    "LeaseGrant"}},
    {kLeaseRevoke,              {kReplicated, kBounded,    kDrains, kFails,    "LeaseRevoke"}},
    {kLeaseKeepAlive,           {kLeader,     kOpenEnded,  kEnds,   kSurvives, ""}},
    {kLeaseTimeToLive,          {kLeader,     kBounded,    kDrains, kFails,    ""}},
    {kLeaseLeases,              {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kClusterMemberAdd,         {kReplicated, kBounded,    kDrains, kFails,    "MemberAdd"}},
    {kClusterMemberRemove,      {kReplicated, kBounded,    kDrains, kFails,    "MemberRemove"}},
    {kClusterMemberUpdate,      {kReplicated, kBounded,    kDrains, kFails,    "MemberUpdate"}},
    {kClusterMemberList,        {kRead,       kBounded,    kDrains, kFails,    ""}},
    {kClusterMemberPromote,     {kReplicated, kBounded,    kDrains, kFails,    "MemberPromote"}},
    {kMaintenanceAlarm,         {kReplicated, kBounded,    kDrains, kFails,    "Alarm"}},
    {kMaintenanceStatus,        {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kMaintenanceDefragment,    {kLocal,      kBounded,    kDrains, kSurvives, ""}},
    {kMaintenanceHash,          {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kMaintenanceHashKV,        {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kMaintenanceSnapshot,      {kLocal,      kBounded,    kEnds,   kFails,    ""}},
    {kMaintenanceMoveLeader,    {kLeader,     kBounded,    kDrains, kFails,    ""}},
    {kMaintenanceDowngrade,     {kReplicated, kBounded,    kDrains, kFails,    "Downgrade"}},
    {kAuthEnable,               {kReplicated, kBounded,    kDrains, kFails,    "AuthEnable"}},
    {kAuthDisable,              {kReplicated, kBounded,    kDrains, kFails,    "AuthDisable"}},
    {kAuthStatus,               {kRead,       kBounded,    kDrains, kFails,    ""}},
    {kAuthenticate,             {kReplicated, kBounded,    kDrains, kFails,    "Authenticate"}},
    {kAuthUserAdd,              {kReplicated, kBounded,    kDrains, kFails,    "AuthUserAdd"}},
    {kAuthUserGet,              {kReplicated, kBounded,    kDrains, kFails,    "AuthUserGet"}},
    {kAuthUserList,             {kReplicated, kBounded,    kDrains, kFails,    "AuthUserList"}},
    {kAuthUserDelete,           {kReplicated, kBounded,    kDrains, kFails,    "AuthUserDelete"}},
    {kAuthUserChangePassword,   {kReplicated, kBounded,    kDrains, kFails,    "AuthUserChangePassword"}},
    {kAuthUserGrantRole,        {kReplicated, kBounded,    kDrains, kFails,    "AuthUserGrantRole"}},
    {kAuthUserRevokeRole,       {kReplicated, kBounded,    kDrains, kFails,    "AuthUserRevokeRole"}},
    {kAuthRoleAdd,              {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleAdd"}},
    {kAuthRoleGet,              {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleGet"}},
    {kAuthRoleList,             {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleList"}},
    {kAuthRoleDelete,           {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleDelete"}},
    {kAuthRoleGrantPermission,  {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleGrantPermission"}},
    {kAuthRoleRevokePermission, {kReplicated, kBounded,    kDrains, kFails,    "AuthRoleRevokePermission"}},
    {kLock,                     {kComposite,  kAwaitsLock, kEnds,   kFails,    ""}},
    {kLockUnlock,               {kComposite,  kBounded,    kEnds,   kFails,    ""}},
    {kElectionCampaign,         {kComposite,  kAwaitsLock, kEnds,   kFails,    ""}},
    {kElectionProclaim,         {kComposite,  kBounded,    kEnds,   kFails,    ""}},
    {kElectionLeader,           {kComposite,  kBounded,    kEnds,   kFails,    ""}},
    {kElectionObserve,          {kComposite,  kObserves,   kEnds,   kFails,    ""}},
    {kElectionResign,           {kComposite,  kBounded,    kEnds,   kFails,    ""}},
    {kHealthCheck,              {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kHealthList,               {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kHealthWatch,              {kLocal,      kOpenEnded,  kEnds,   kSurvives, ""}},
    {kV2Read,                   {kRead,       kBounded,    kDrains, kFails,    ""}},
    {kV2Write,                  {kReplicated, kBounded,    kDrains, kFails,    ""}},
    {kV2Watch,                  {kLocal,      kWatches,    kEnds,   kFails,    ""}},
    {kV2Statistics,             {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kStandbyStatus,            {kLeader,     kBounded,    kEnds,   kFails,    ""}},
    {kStandbyPromote,           {kLeader,     kBounded,    kEnds,   kFails,    ""}},
    {kInspectUsage,             {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kInspectMember,            {kLocal,      kBounded,    kDrains, kFails,    ""}},
    {kInspectLoad,              {kLocal,      kBounded,    kDrains, kFails,    ""}},
};
// clang-format on

#pragma GCC diagnostic pop

static_assert(lists_every_method(kSignatures), "each method needs a signature, in the order of MethodId");
static_assert(lists_every_method(kAdmissions), "each method needs its admission, in the order of MethodId");
static_assert(lists_every_method(kExecutions), "each method needs its execution, in the order of MethodId");

// A hash table of paths with linear probing. A look-up touches one or two slots.
class PathIndex {
 public:
  constexpr void add(std::string_view path, const Method& method) {
    slots_.at(position_of(path)) = {path, &method};
  }
  const Method* find(std::string_view path) const { return slots_[position_of(path)].method; }

 private:
  static constexpr size_t kSlots = 256;
  static_assert(kSlots > 2 * kMethodCount, "a probe ends at a free slot");
  struct Slot {
    std::string_view path;
    const Method* method = nullptr;
  };

  // Returns the slot of that path, or else the free one where it belongs.
  constexpr size_t position_of(std::string_view path) const {
    constexpr size_t kHashedBytes = 12;  // paths differ at their ends
    auto hash = static_cast<uint32_t>(path.size());
    for (const char c : path.substr(path.size() - std::min(path.size(), kHashedBytes)))
      hash = hash * 31 + static_cast<uint8_t>(c);
    size_t at = (hash ^ hash >> 8) % kSlots;
    while (!slots_[at].path.empty() && slots_[at].path != path) at = (at + 1) % kSlots;
    return at;
  }

  std::array<Slot, kSlots> slots_{};
};

}  // namespace method_table

constexpr std::array<Method, kMethodCount> kMethods = [] {
  using method_table::kAdmissions, method_table::kExecutions, method_table::kSignatures;
  std::array<Method, kMethodCount> all{};
  for (size_t i = 0; i < kMethodCount; ++i)
    all[i] = {kSignatures[i].columns, kAdmissions[i].columns, kExecutions[i].columns, kSignatures[i].id};
  return all;
}();

const std::vector<std::reference_wrapper<const Method>>& etcd_methods() {
  static const auto kEtcdMethods = [] {
    std::vector<std::reference_wrapper<const Method>> found;
    for (const Method& method : kMethods) {
      if (method.family == Family::kEtcd) found.emplace_back(method);
    }
    return found;
  }();
  return kEtcdMethods;
}

const Method* find_method(std::string_view path) {
  static constexpr auto kIndex = [] {
    method_table::PathIndex index;
    for (const Method& method : kMethods) index.add(method.path, method);
    return index;
  }();
  return kIndex.find(path);
}

const Method* find_gateway(std::string_view path) {
  static constexpr auto kIndex = [] {
    method_table::PathIndex index;
    for (const Method& method : kMethods) {
      for (const std::string_view& route : method.gateway) {
        if (!route.empty()) index.add(route, method);
      }
    }
    return index;
  }();
  return kIndex.find(path);
}

}  // namespace quorate::api
