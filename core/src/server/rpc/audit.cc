#include "server/rpc/audit.h"

#include <algorithm>
#include <vector>

#include "api/ids.h"
#include "quorate/plugin/base64.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"
#include "v2/request.h"
#include "wire/primitive.h"

namespace quorate::server {
namespace {

using Denial = std::optional<api::RpcError>;
using Id = api::MethodId;

constexpr size_t kMaxKeys = 128;    // of one record; also leases and URLs
constexpr size_t kMaxBytes = 4096;  // of a key or a name

std::string hex(int64_t id) { return api::to_hex(static_cast<uint64_t>(id)); }

// A JSON object that is still open.
class Record {
 public:
  void add(const LogField& field) { field.append_to(&json_); }
  // JSON holds only UTF-8, so other bytes are given a second time, exactly.
  void add_bytes(const std::string& name, std::string_view bytes) {
    const std::string_view shown = bytes.substr(0, kMaxBytes);
    add({name, shown});
    if (!wire::valid_utf8(shown)) {
      std::string base64;
      plugin::append_base64(shown, &base64);
      add({name + "-base64", base64});
    }
    if (shown.size() < bytes.size()) add({name + "-size", bytes.size()});
  }
  void add_present(const std::string& name, std::string_view bytes) {
    if (!bytes.empty()) add_bytes(name, bytes);
  }
  template <typename Enum>
  void add_enum(std::string_view name, Enum value) {
    const auto number = static_cast<int32_t>(value);
    const std::string_view known = wire::kEnumTable<Enum>->name_of(number);
    add({name, known.empty() ? std::to_string(number) : std::string(known)});
  }
  void add_keys(std::span<const KeyAccess> all) {
    if (all.empty()) return;
    json_ += ",\"keys\":[";
    for (const KeyAccess& keys : all) {
      Record item;
      item.add_bytes("key", keys.key);
      item.add_present("range-end", keys.range_end);
      item.add({"access", keys.write ? "write" : "read"});
      if (keys.deletes) item.add({"deletes", true});
      json_.append(item.close()).push_back(',');
    }
    json_.back() = ']';
  }
  std::string close() const { return json_ + '}'; }

 private:
  std::string json_ = "{";
};

// ---- What a request names beside keys, users and roles

void add_urls(const wire::Repeated<std::string_view>& urls, Record* out) {
  std::vector<std::string> shown;
  for (const std::string_view url : urls) {
    if (shown.size() < kMaxKeys) shown.emplace_back(url.substr(0, kMaxBytes));
  }
  out->add({"peer-urls", shown});
}

void describe(const api::MemberAddRequest& r, Record* out) {
  add_urls(r.peerURLs, out);
  out->add({"learner", r.isLearner});
}
void describe(const api::MemberUpdateRequest& r, Record* out) {
  out->add({"target-member", MemberId(r.ID)});
  add_urls(r.peerURLs, out);
}
void describe(const api::MemberRemoveRequest& r, Record* out) { out->add({"target-member", MemberId(r.ID)}); }
void describe(const api::MemberPromoteRequest& r, Record* out) {
  out->add({"target-member", MemberId(r.ID)});
}
void describe(const api::MoveLeaderRequest& r, Record* out) {
  out->add({"target-member", MemberId(r.targetID)});
}
void describe(const api::AlarmRequest& r, Record* out) {
  out->add_enum("action", r.action);
  out->add_enum("alarm", r.alarm);
  if (r.action != api::AlarmRequest::AlarmAction::kGet) out->add({"target-member", MemberId(r.memberID)});
}
void describe(const api::DowngradeRequest& r, Record* out) {
  out->add_enum("action", r.action);
  out->add_present("version", r.version);
}
void describe(const api::CompactionRequest& r, Record* out) { out->add({"revision", r.revision}); }
void describe(const api::HashKVRequest& r, Record* out) { out->add({"revision", r.revision}); }
void describe(const api::LeaseGrantRequest& r, Record* out) {
  if (r.ID != 0) out->add({"leases", std::vector{hex(r.ID)}});
  out->add({"ttl", r.TTL});
}
void describe(const api::LeaseTimeToLiveRequest& r, Record* out) {
  if (!r.keys) out->add({"leases", std::vector{hex(r.ID)}});  // otherwise the access names it
}
void describe(const api::AuthUserAddRequest& r, Record* out) {
  if (r.options != nullptr && r.options->no_password) out->add({"no-password", true});
}
void describe(const api::LockRequest& r, Record* out) { out->add_bytes("name", r.name); }
void describe(const api::UnlockRequest& r, Record* out) { out->add_bytes("name", r.key); }
void describe(const api::CampaignRequest& r, Record* out) { out->add_bytes("name", r.name); }
void describe(const api::LeaderRequest& r, Record* out) { out->add_bytes("name", r.name); }
void describe(const api::ProclaimRequest& r, Record* out) {
  if (r.leader != nullptr) out->add_bytes("name", r.leader->key);
}
void describe(const api::ResignRequest& r, Record* out) {
  if (r.leader != nullptr) out->add_bytes("name", r.leader->key);
}

template <typename Request>
void as(std::string_view bytes, Record* out) {
  wire::Arena arena(kMaxDecoded);
  Request request;
  if (wire::decode(&request, bytes, arena) == wire::DecodeError::kNone) describe(request, out);
}

void as_v2(std::string_view bytes, Record* out) {
  if (v2::Request request; v2::decode(bytes, &request)) out->add({"action", v2::name_of(request.action)});
}

void no_details(std::string_view, Record*) {}

struct Audited {
  Id id;
  void (&add_details)(std::string_view request, Record* out);
};

constexpr Audited kAudited[] = {
    {Id::kKVRange, no_details},
    {Id::kKVRangeStream, no_details},
    {Id::kKVPut, no_details},
    {Id::kKVDeleteRange, no_details},
    {Id::kKVTxn, no_details},
    {Id::kKVCompact, as<api::CompactionRequest>},
    {Id::kWatch, no_details},
    {Id::kLeaseGrant, as<api::LeaseGrantRequest>},
    {Id::kLeaseRevoke, no_details},
    {Id::kLeaseKeepAlive, no_details},
    {Id::kLeaseTimeToLive, as<api::LeaseTimeToLiveRequest>},
    {Id::kLeaseLeases, no_details},
    {Id::kClusterMemberAdd, as<api::MemberAddRequest>},
    {Id::kClusterMemberRemove, as<api::MemberRemoveRequest>},
    {Id::kClusterMemberUpdate, as<api::MemberUpdateRequest>},
    {Id::kClusterMemberList, no_details},
    {Id::kClusterMemberPromote, as<api::MemberPromoteRequest>},
    {Id::kMaintenanceAlarm, as<api::AlarmRequest>},
    {Id::kMaintenanceStatus, no_details},
    {Id::kMaintenanceDefragment, no_details},
    {Id::kMaintenanceHash, no_details},
    {Id::kMaintenanceHashKV, as<api::HashKVRequest>},
    {Id::kMaintenanceSnapshot, no_details},
    {Id::kMaintenanceMoveLeader, as<api::MoveLeaderRequest>},
    {Id::kMaintenanceDowngrade, as<api::DowngradeRequest>},
    {Id::kAuthEnable, no_details},
    {Id::kAuthDisable, no_details},
    {Id::kAuthStatus, no_details},
    {Id::kAuthenticate, no_details},
    {Id::kAuthUserAdd, as<api::AuthUserAddRequest>},
    {Id::kAuthUserGet, no_details},
    {Id::kAuthUserList, no_details},
    {Id::kAuthUserDelete, no_details},
    {Id::kAuthUserChangePassword, no_details},
    {Id::kAuthUserGrantRole, no_details},
    {Id::kAuthUserRevokeRole, no_details},
    {Id::kAuthRoleAdd, no_details},
    {Id::kAuthRoleGet, no_details},
    {Id::kAuthRoleList, no_details},
    {Id::kAuthRoleDelete, no_details},
    {Id::kAuthRoleGrantPermission, no_details},
    {Id::kAuthRoleRevokePermission, no_details},
    {Id::kLock, as<api::LockRequest>},
    {Id::kLockUnlock, as<api::UnlockRequest>},
    {Id::kElectionCampaign, as<api::CampaignRequest>},
    {Id::kElectionProclaim, as<api::ProclaimRequest>},
    {Id::kElectionLeader, as<api::LeaderRequest>},
    {Id::kElectionObserve, as<api::LeaderRequest>},
    {Id::kElectionResign, as<api::ResignRequest>},
    {Id::kHealthCheck, no_details},
    {Id::kHealthList, no_details},
    {Id::kHealthWatch, no_details},
    {Id::kV2Read, no_details},
    {Id::kV2Write, as_v2},
    {Id::kV2Watch, no_details},
    {Id::kV2Statistics, no_details},
    {Id::kStandbyStatus, no_details},
    {Id::kStandbyPromote, no_details},
    {Id::kInspectUsage, no_details},
    {Id::kInspectMember, no_details},
    {Id::kInspectLoad, no_details},
};
static_assert(api::lists_every_method(kAudited), "each method needs a row, in the order of MethodId");

const Audited& audited(const Call& call) { return kAudited[static_cast<size_t>(call.method_id())]; }

// Who, from where, which method, and the decision. `method`: how the principal was established.
Record begin_record(const Call& call, const Principal& principal, std::string_view method,
                    const Denial& denial) {
  const Caller& caller = call.caller();
  Record record;
  record.add_bytes("user", principal.name);
  record.add_present("auth", method);
  if (principal.external) record.add({"groups", principal.groups});
  if (caller.credentials) record.add_present("certificate", caller.credentials->certificate_name);
  record.add({"remote", call.remote()});
  if (caller.source && caller.source->via) record.add({"via", caller.source->via});
  if (caller.origin != Caller::Origin::kClient)
    record.add({"origin", caller.is_forwarded() ? "proxied" : "internal"});
  record.add({"method", call.method().path});
  record.add({"allowed", !denial});
  if (denial) record.add({"error", denial->text});
  return record;
}

}  // namespace

void audit_request(AuthBackend& backend, const Call& call, std::string_view request,
                   const auth::Access& access, const Denial& denial) {
  const auth::Identity anonymous;
  const auth::Identity& who = call.caller().identity ? *call.caller().identity : anonymous;
  Record head = begin_record(call, who.principal, who.method, denial);
  head.add_present("target-user", access.user);
  head.add_present("target-role", access.role);
  audited(call).add_details(request, &head);
  // Anybody can send a request that is denied, so it gets one record at most.
  const size_t keys = access.keys.size(), leases = access.leases.size();
  const size_t parts = denial ? 1 : (std::max({keys, leases, size_t{1}}) - 1) / kMaxKeys + 1;
  if (keys > parts * kMaxKeys) head.add({"keys-omitted", keys - parts * kMaxKeys});
  for (size_t part = 0; part < parts; ++part) {
    Record record = head;
    if (parts > 1) record.add({"part", std::to_string(part + 1) + "/" + std::to_string(parts)});
    std::vector<std::string> ids;
    for (size_t i = part * kMaxKeys; i < leases && ids.size() < kMaxKeys; ++i)
      ids.push_back(hex(access.leases[i].id));
    if (!ids.empty()) record.add({"leases", ids});
    const size_t first = std::min(part * kMaxKeys, keys);
    record.add_keys({access.keys.data() + first, std::min(kMaxKeys, keys - first)});
    backend.audit(record.close());
  }
}

void audit_login(AuthBackend& backend, const Call& call, const Principal& principal, const Denial& denial) {
  backend.audit(begin_record(call, principal, "password", denial).close());
}

}  // namespace quorate::server
