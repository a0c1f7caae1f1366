#include "server/rpc/audit.h"

#include <algorithm>
#include <vector>

#include "api/ids.h"
#include "quorate/plugin/base64.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"
#include "v2/request.h"
#include "v2/response.h"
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

enum class Effect : uint8_t {
  kRead,         // Also watches, renewals and status calls. Its record can be left out if it is allowed.
  kWrite,        // It has a log entry, and so a result.
  kReadOrWrite,  // The request decides.
  kOther,        // Other administration, and calls whose steps have records of their own.
};

struct Audited {
  Id id;
  Effect effect;
  void (&add_details)(std::string_view request, Record* out);
};

constexpr Audited kAudited[] = {
    {Id::kKVRange, Effect::kRead, no_details},
    {Id::kKVRangeStream, Effect::kRead, no_details},
    {Id::kKVPut, Effect::kWrite, no_details},
    {Id::kKVDeleteRange, Effect::kWrite, no_details},
    {Id::kKVTxn, Effect::kReadOrWrite, no_details},
    {Id::kKVCompact, Effect::kWrite, as<api::CompactionRequest>},
    {Id::kWatch, Effect::kRead, no_details},
    {Id::kLeaseGrant, Effect::kWrite, as<api::LeaseGrantRequest>},
    {Id::kLeaseRevoke, Effect::kWrite, no_details},
    {Id::kLeaseKeepAlive, Effect::kRead, no_details},
    {Id::kLeaseTimeToLive, Effect::kRead, as<api::LeaseTimeToLiveRequest>},
    {Id::kLeaseLeases, Effect::kRead, no_details},
    {Id::kClusterMemberAdd, Effect::kOther, as<api::MemberAddRequest>},
    {Id::kClusterMemberRemove, Effect::kOther, as<api::MemberRemoveRequest>},
    {Id::kClusterMemberUpdate, Effect::kOther, as<api::MemberUpdateRequest>},
    {Id::kClusterMemberList, Effect::kRead, no_details},
    {Id::kClusterMemberPromote, Effect::kOther, as<api::MemberPromoteRequest>},
    {Id::kMaintenanceAlarm, Effect::kReadOrWrite, as<api::AlarmRequest>},
    {Id::kMaintenanceStatus, Effect::kRead, no_details},
    {Id::kMaintenanceDefragment, Effect::kOther, no_details},
    {Id::kMaintenanceHash, Effect::kOther, no_details},
    {Id::kMaintenanceHashKV, Effect::kOther, as<api::HashKVRequest>},
    {Id::kMaintenanceSnapshot, Effect::kOther, no_details},
    {Id::kMaintenanceMoveLeader, Effect::kOther, as<api::MoveLeaderRequest>},
    {Id::kMaintenanceDowngrade, Effect::kOther, as<api::DowngradeRequest>},
    {Id::kAuthEnable, Effect::kWrite, no_details},
    {Id::kAuthDisable, Effect::kWrite, no_details},
    {Id::kAuthStatus, Effect::kRead, no_details},
    {Id::kAuthenticate, Effect::kOther, no_details},
    {Id::kAuthUserAdd, Effect::kWrite, as<api::AuthUserAddRequest>},
    {Id::kAuthUserGet, Effect::kOther, no_details},
    {Id::kAuthUserList, Effect::kOther, no_details},
    {Id::kAuthUserDelete, Effect::kWrite, no_details},
    {Id::kAuthUserChangePassword, Effect::kWrite, no_details},
    {Id::kAuthUserGrantRole, Effect::kWrite, no_details},
    {Id::kAuthUserRevokeRole, Effect::kWrite, no_details},
    {Id::kAuthRoleAdd, Effect::kWrite, no_details},
    {Id::kAuthRoleGet, Effect::kOther, no_details},
    {Id::kAuthRoleList, Effect::kOther, no_details},
    {Id::kAuthRoleDelete, Effect::kWrite, no_details},
    {Id::kAuthRoleGrantPermission, Effect::kWrite, no_details},
    {Id::kAuthRoleRevokePermission, Effect::kWrite, no_details},
    {Id::kLock, Effect::kOther, as<api::LockRequest>},
    {Id::kLockUnlock, Effect::kOther, as<api::UnlockRequest>},
    {Id::kElectionCampaign, Effect::kOther, as<api::CampaignRequest>},
    {Id::kElectionProclaim, Effect::kOther, as<api::ProclaimRequest>},
    {Id::kElectionLeader, Effect::kRead, as<api::LeaderRequest>},
    {Id::kElectionObserve, Effect::kRead, as<api::LeaderRequest>},
    {Id::kElectionResign, Effect::kOther, as<api::ResignRequest>},
    {Id::kHealthCheck, Effect::kRead, no_details},
    {Id::kHealthList, Effect::kRead, no_details},
    {Id::kHealthWatch, Effect::kRead, no_details},
    {Id::kV2Read, Effect::kRead, no_details},
    {Id::kV2Write, Effect::kWrite, as_v2},
    {Id::kV2Watch, Effect::kRead, no_details},
    {Id::kV2Statistics, Effect::kRead, no_details},
    {Id::kStandbyStatus, Effect::kRead, no_details},
    {Id::kStandbyPromote, Effect::kOther, no_details},
    {Id::kInspectUsage, Effect::kRead, no_details},
    {Id::kInspectMember, Effect::kRead, no_details},
    {Id::kInspectLoad, Effect::kRead, no_details},
};
static_assert(api::lists_every_method(kAudited), "each method needs a row, in the order of MethodId");

const Audited& audited(const Call& call) { return kAudited[static_cast<size_t>(call.method_id())]; }

Effect effect_of(const Call& call, const auth::Access& access) {
  if (audited(call).effect != Effect::kReadOrWrite) return audited(call).effect;
  const bool writes =
      access.level == auth::Level::kRoot || std::ranges::any_of(access.keys, &KeyAccess::write);
  return writes ? Effect::kWrite : Effect::kRead;
}

// Who, from where, and which method. `method`: how the principal was established.
Record begin_record(const Call& call, const Principal& principal, std::string_view method) {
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
  return record;
}

Record begin_record(const Call& call) {
  const auth::Identity anonymous;
  const auth::Identity& who = call.caller().identity ? *call.caller().identity : anonymous;
  return begin_record(call, who.principal, who.method);
}

void add_decision(const Denial& denial, Record* out) {
  out->add({"allowed", !denial});
  if (denial) out->add({"error", denial->text});
}

// Completes the record with what the request names. If that needs more than `max_parts` records, the rest of
// the keys is only counted.
void write_records(AuthBackend& backend, const Call& call, std::string_view request,
                   const auth::Access& access, Record head, size_t max_parts) {
  head.add_present("target-user", access.user);
  head.add_present("target-role", access.role);
  audited(call).add_details(request, &head);
  const size_t keys = access.keys.size(), leases = access.leases.size();
  const size_t parts = std::min(max_parts, (std::max({keys, leases, size_t{1}}) - 1) / kMaxKeys + 1);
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

// A result is one record, so that only one names its revision.
void write_result(UnaryCall& call, Record head) {
  call.set_awaits_audit(false);
  const std::string_view request(call.message().chars(), call.message().size());
  wire::Arena arena(max_decoded_bytes(call.context().options(), call.caller()));
  auth::Access access;
  (void)auth::expand(call.method_id(), request, arena, &access);  // a malformed request names nothing
  write_records(*call.context().auth_backend(), call, request, access, std::move(head), 1);
}

}  // namespace

void audit_request(AuthBackend& backend, const Call& call, std::string_view request,
                   const auth::Access& access, const Denial& denial) {
  if (!denial && !backend.audits_reads() && effect_of(call, access) == Effect::kRead) return;
  Record head = begin_record(call);
  add_decision(denial, &head);
  // Anybody can send a request that is denied, so it gets one record at most.
  write_records(backend, call, request, access, std::move(head), denial ? 1 : SIZE_MAX);
}

void audit_login(AuthBackend& backend, const Call& call, const Principal& principal, const Denial& denial) {
  Record record = begin_record(call, principal, "password");
  add_decision(denial, &record);
  backend.audit(record.close());
}

void expect_result(Call& call, const auth::Access& access) {
  const AuthBackend* backend = call.context().auth_backend();
  if (backend == nullptr || !backend->audits_results() || effect_of(call, access) != Effect::kWrite) return;
  call.remember_remote();
  call.set_awaits_audit(true);
}

void audit_outcome(UnaryCall& call, const Outcome& outcome) {
  Record head = begin_record(call);
  if (outcome.error) {
    // A member gives up on an entry with Unavailable, although the cluster may still commit it.
    const bool is_unknown = outcome.revision == 0 && outcome.error->grpc_code == api::GrpcCode::kUnavailable;
    head.add({"result", is_unknown ? "unknown" : "failed"});
    head.add({"error", outcome.error->text});
  } else if (outcome.v2 && !outcome.v2->ok()) {
    head.add({"result", "failed"});
    head.add({"error", "HTTP status " + std::to_string(outcome.v2->status)});  // its body may quote values
  } else {
    head.add({"result", "ok"});
    if (call.method_id() == Id::kKVTxn) head.add({"succeeded", outcome.txn.succeeded});
    if (outcome.lease_id != 0) head.add({"granted-lease", hex(outcome.lease_id)});
  }
  if (outcome.changed_keys) head.add({"mod-revision", outcome.revision});
  write_result(call, std::move(head));
}

void audit_unproposed(UnaryCall& call, const api::RpcError& result) {
  if (result.ok() || call.stage() == Call::Stage::kProxied) return;
  Record head = begin_record(call);
  head.add({"result", "failed"});
  head.add(
      {"error", result.text.empty() ? "the client has cancelled the call" : std::string_view(result.text)});
  write_result(call, std::move(head));
}

}  // namespace quorate::server
