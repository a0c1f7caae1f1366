#include "server/rpc/call_usage.h"

#include "v2/request.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

using Kind = CallUsage::Kind;
using Refusable = CallUsage::Refusable;

// Of a field that occurs twice, the decoder takes the last.
std::string_view last_field(std::string_view message, uint32_t number) {
  std::string_view value;
  for (wire::FieldReader fields(message); fields.next();) {
    if (fields.number() == number && fields.is_bytes()) value = fields.bytes();
  }
  return value;
}

// A short key that is the first field, as every client encodes it. Empty: the request has to be searched.
std::string_view leading_key(std::string_view request) {
  const bool is_short = request.size() > 2 && request[0] == '\x0a' && (request[1] & 0x80) == 0;
  return is_short ? request.substr(2, static_cast<size_t>(request[1])) : std::string_view();
}

// etcdctl reads "health", and kube-apiserver that key below its prefix. Deeper keys are left to the limits,
// because applications poll such keys as /services/web/health.
bool is_health_key(std::string_view key) {
  if (key.starts_with('/')) key.remove_prefix(key.find('/', 1) + 1);
  return key == "health";
}

void classify_range(std::string_view request, CallUsage* out) {
  out->key = leading_key(request);
  if (!out->key.empty() && !out->key.ends_with("health")) {
    out->kind = request.substr(2 + out->key.size()).starts_with('\x12') ? Kind::kList : Kind::kRead;
    return;
  }
  bool has_end = false;
  for (wire::FieldReader fields(request); fields.next();) {
    if (fields.number() == 1 && fields.is_bytes()) out->key = fields.bytes();
    if (fields.number() == 2 && fields.is_bytes()) has_end = !fields.bytes().empty();
  }
  out->kind = has_end ? Kind::kList : is_health_key(out->key) ? Kind::kUnlimited : Kind::kRead;
}

// A transaction is a read only if both of its branches hold nothing but ranges.
void classify_txn(std::string_view request, CallUsage* out) {
  constexpr uint32_t kCompare = 1, kFailure = 3, kCompareKey = 3, kRange = 1, kNestedTxn = 4;
  out->kind = Kind::kList;
  for (wire::FieldReader fields(request); fields.next() && out->kind != Kind::kWrite;) {
    if (!fields.is_bytes() || fields.number() > kFailure) continue;
    if (fields.number() == kCompare) {
      if (out->key.empty()) out->key = last_field(fields.bytes(), kCompareKey);
      continue;
    }
    for (wire::FieldReader op(fields.bytes()); op.next();) {
      if (!op.is_bytes() || op.number() > kNestedTxn) continue;
      if (op.number() != kRange) out->kind = Kind::kWrite;
      if (op.number() != kNestedTxn && out->key.empty()) out->key = last_field(op.bytes(), 1);
    }
  }
  if (out->kind == Kind::kWrite) out->refusable = Refusable::kUnlessRelease;
}

void classify_watch(std::string_view request, CallUsage* out) {
  for (wire::FieldReader fields(request); fields.next();) {
    if (fields.number() != 1 || !fields.is_bytes()) continue;
    out->kind = Kind::kRead;
    out->refusable = Refusable::kNo;
    out->key = last_field(fields.bytes(), 1);
  }
}

}  // namespace

void classify(api::MethodId method, std::string_view request, CallUsage* out) {
  using Id = api::MethodId;
  out->request = request;
  out->request_bytes = request.size();
  const auto set = [out](Kind kind, std::string_view key = {}, Refusable refusable = Refusable::kYes) {
    out->kind = kind;
    out->refusable = refusable;
    out->key = key;
  };
  switch (method) {
    case Id::kKVRange:
    case Id::kKVRangeStream:
      return classify_range(request, out);
    case Id::kKVTxn:
      return classify_txn(request, out);
    case Id::kWatch:
      return classify_watch(request, out);
    case Id::kKVPut:
      if (const std::string_view key = leading_key(request); !key.empty()) return set(Kind::kWrite, key);
      [[fallthrough]];
    case Id::kLock:
    case Id::kElectionCampaign:
      return set(Kind::kWrite, last_field(request, 1));
    case Id::kKVDeleteRange:
    case Id::kLockUnlock:
      return set(Kind::kWrite, last_field(request, 1), Refusable::kUnlessRelease);
    case Id::kElectionProclaim:
      return set(Kind::kWrite, last_field(last_field(request, 1), 1));
    case Id::kElectionResign:
      return set(Kind::kWrite, last_field(last_field(request, 1), 2), Refusable::kUnlessRelease);
    case Id::kElectionLeader:
    case Id::kElectionObserve:
      return set(Kind::kRead, last_field(request, 1));
    case Id::kLeaseGrant:
      return set(Kind::kWrite);
    case Id::kLeaseRevoke:
      return set(Kind::kWrite, {}, Refusable::kNo);
    case Id::kLeaseTimeToLive:
      return set(Kind::kRead);
    case Id::kLeaseLeases:
      return set(Kind::kList);
    case Id::kInspectUsage:
      return set(Kind::kList, last_field(request, 1));
    case Id::kV2Read:
      return set(Kind::kList, v2::outline(request).path);
    case Id::kV2Watch:
      return set(Kind::kRead, v2::outline(request).path);
    case Id::kV2Write: {
      const v2::Outline outline = v2::outline(request);
      return set(outline.is_renewal ? Kind::kUnlimited : Kind::kWrite, outline.path,
                 Refusable::kUnlessRelease);
    }
    case Id::kKVCompact:
    case Id::kLeaseKeepAlive:
    case Id::kClusterMemberAdd:
    case Id::kClusterMemberRemove:
    case Id::kClusterMemberUpdate:
    case Id::kClusterMemberList:
    case Id::kClusterMemberPromote:
    case Id::kMaintenanceAlarm:
    case Id::kMaintenanceStatus:
    case Id::kMaintenanceDefragment:
    case Id::kMaintenanceHash:
    case Id::kMaintenanceHashKV:
    case Id::kMaintenanceSnapshot:
    case Id::kMaintenanceMoveLeader:
    case Id::kMaintenanceDowngrade:
    case Id::kAuthEnable:
    case Id::kAuthDisable:
    case Id::kAuthStatus:
    case Id::kAuthenticate:
    case Id::kAuthUserAdd:
    case Id::kAuthUserGet:
    case Id::kAuthUserList:
    case Id::kAuthUserDelete:
    case Id::kAuthUserChangePassword:
    case Id::kAuthUserGrantRole:
    case Id::kAuthUserRevokeRole:
    case Id::kAuthRoleAdd:
    case Id::kAuthRoleGet:
    case Id::kAuthRoleList:
    case Id::kAuthRoleDelete:
    case Id::kAuthRoleGrantPermission:
    case Id::kAuthRoleRevokePermission:
    case Id::kHealthCheck:
    case Id::kHealthList:
    case Id::kHealthWatch:
    case Id::kV2Statistics:
    case Id::kStandbyStatus:
    case Id::kStandbyPromote:
    case Id::kInspectMember:
    case Id::kInspectLoad:
      return;  // They are unlimited.
  }
}

}  // namespace quorate::server
