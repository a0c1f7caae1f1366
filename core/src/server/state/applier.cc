#include "server/state/applier.h"

#include <utility>

#include "api/ids.h"
#include "api/messages.h"
#include "auth/policy.h"
#include "auth/tokens.h"
#include "base/assert.h"
#include "base/numbers.h"
#include "server/state/entry_kinds.h"
#include "server/state/members_record.h"
#include "server/state/standby_applier.h"
#include "v2/store.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

using api::AlarmType;
using api::Error;

// The node's own meta records: a prefix and the id in hex. docs/formats.md.
constexpr std::string_view kLeasePrefix = "lease/";
constexpr std::string_view kAlarmPrefix = "alarm/";
constexpr std::string_view kClusterVersionKey = "cluster_version";

constexpr uint64_t kMostDeciding = 1u << 20;  // bytes of records that decide, all at once

std::string lease_key(int64_t id) {
  return std::string(kLeasePrefix) + api::to_hex(static_cast<uint64_t>(id));
}
std::string alarm_key(const Alarms::Alarm& a) {
  return std::string(kAlarmPrefix) + api::to_hex(a.member) + "/" +
         std::to_string(static_cast<int32_t>(a.type));
}
std::string member_key(uint64_t id) { return std::string(kMemberRecord) + api::to_hex(id); }
std::string removed_key(uint64_t id) { return std::string(kRemovedRecord) + api::to_hex(id); }

// Only the source changes what a standby copies. A CORRUPT alarm would not stop that, and so is no fence.
std::optional<api::RpcError> refusal_by_standby(const EntryView& entry) {
  const auto refuse = [](const char* what) {
    return api::RpcError{api::GrpcCode::kFailedPrecondition,
                         std::string("etcdserver: this cluster is a standby; ") + what};
  };
  wire::Arena arena;
  api::AlarmRequest alarm;
  if (entry.kind == EntryKind::kAlarm &&
      wire::decode(&alarm, entry.request, arena) == wire::DecodeError::kNone &&
      alarm.action == api::AlarmRequest::AlarmAction::kActivate && alarm.alarm == AlarmType::kCorrupt)
    return refuse("it cannot be fenced before it is promoted");
  switch (info_of(entry.kind).on_standby) {
    case EntryKindInfo::OnStandby::kRefuseAuth:
      return refuse("change users and roles on its source");
    case EntryKindInfo::OnStandby::kRefuseV2:
      return refuse("it has no keys of the v2 API");
    case EntryKindInfo::OnStandby::kRetry:
      return api::RpcError{api::GrpcCode::kUnavailable, refuse("try again").text};
    case EntryKindInfo::OnStandby::kApply:
      break;
  }
  return std::nullopt;
}

}  // namespace

// A transaction; a delete is one of a single operation.
struct Applier::Sliced {
  wire::Arena arena;
  api::TxnRequest txn;
  api::DeleteRangeRequest remove;
  api::RequestOp op;
  TxnOutcome removed;
  std::optional<Execution> execution;
  std::optional<StandbyApplier> standby;
  bool authorized = false;
};

Applier::Applier(State state, uint64_t slice_keys) : state_(state), slice_keys_(slice_keys) {}
Applier::~Applier() = default;

// ---- Restoring
// -------------------------------------------------------------------------------------------------------

plugin::Status Applier::restore(const mvcc::Recovered& recovered, uint64_t now_ns) {
  auto damaged = [](std::string_view key) {
    return plugin::Status(plugin::Code::kCorruption,
                          "the meta record '" + std::string(key) + "' is malformed");
  };
  for (const auto& [key, value] : recovered.meta) {
    std::string_view name = key;
    if (name.starts_with(kLeasePrefix)) {
      uint64_t id = 0;
      int64_t ttl = 0;
      if (!parse_number(name.substr(kLeasePrefix.size()), &id, 16) || !parse_number(value, &ttl))
        return damaged(key);
      state_.lessor.grant(static_cast<int64_t>(id), ttl, now_ns);
    } else if (name.starts_with(kAlarmPrefix)) {
      name.remove_prefix(kAlarmPrefix.size());
      const size_t slash = name.find('/');
      Alarms::Alarm alarm;
      int64_t type = 0;
      if (slash == name.npos || !parse_number(name.substr(0, slash), &alarm.member, 16) ||
          !parse_number(name.substr(slash + 1), &type))
        return damaged(key);
      alarm.type = static_cast<AlarmType>(type);
      state_.alarms.activate(alarm);
    } else if (name.starts_with(auth::kRecordPrefix)) {
      if (!state_.auth.restore(name, value)) return damaged(key);
    } else if (name.starts_with(v2::kRecordPrefix)) {
      if (!state_.v2.restore(name, value)) return damaged(key);
    } else if (name == kStandbyRecord) {
      if (!decode(value, &state_.standby)) return damaged(key);
    } else if (name == kSourceBumpRecord) {
      if (!parse_number(value, &state_.standby.source_bump)) return damaged(key);
    } else if (name == kClusterVersionKey) {
      state_.membership.cluster_version = value;
    }
  }
  for (const auto& [key, value] : recovered.meta) {
    lease::Checkpoint checkpoint;
    if (key == lease::kCheckpointsUsedRecord) {
      state_.lessor.set_checkpoints_used();
    } else if (key.starts_with(lease::kCheckpointRecords)) {
      if (!lease::decode_checkpoint_record(key, value, &checkpoint) || !state_.lessor.exists(checkpoint.id))
        return damaged(key);
      state_.lessor.restore_checkpoint(checkpoint, now_ns);
    }
  }
  if (!overlay_members(recovered.meta, &state_.membership)) return damaged(kMemberRecord);
  state_.store.for_each_leased(
      [&](std::string_view key, int64_t lease) { state_.lessor.move_key(key, 0, lease); });
  return {};
}

// ---- Before an apply
// -----------------------------------------------------------------------------------------------------

Applier::Needs Applier::needs(const plugin::Buffer& data) {
  Needs out;
  auto entry = decode_entry(data);
  if (!entry) return out;
  wire::Arena arena;
  auto decodes = [&](auto* r) { return wire::decode(r, entry->request, arena) == wire::DecodeError::kNone; };
  api::PutRequest put;
  // Most puts decide nothing by a record: they are recognised without a look at the index.
  if (entry->kind == EntryKind::kPut && (!decodes(&put) || !put.ignore_value)) return out;
  std::vector<mvcc::KeyVersion> deciding;
  mvcc::Walk walk{slice_keys_, {}};
  if (entry->kind == EntryKind::kPut) {
    if (auto version = state_.store.get(put.key)) deciding.push_back(*version);
  } else if (entry->kind == EntryKind::kTxn) {
    api::TxnRequest r;
    if (decodes(&r)) collect_deciding(r, state_.store, &deciding, &walk);
  } else if (entry->kind == EntryKind::kDeleteRange) {
    api::DeleteRangeRequest r;
    if (!decodes(&r) || r.range_end.empty()) return out;
    state_.store.scan(
        api::Interval::of(r.key, r.range_end), [](std::string_view, const mvcc::KeyVersion&) { return true; },
        &walk);
  } else if (entry->kind == EntryKind::kLeaseRevoke) {
    api::LeaseRevokeRequest r;
    const auto* keys = decodes(&r) ? state_.lessor.keys(r.ID) : nullptr;
    out.slices = keys != nullptr && keys->size() > slice_keys_;
  } else if (entry->kind == EntryKind::kStandbyChanges) {
    out.slices = StandbyApplier::has_more_events(entry->request, slice_keys_);
  }
  uint64_t bytes = 0;
  for (const mvcc::KeyVersion& version : deciding) bytes += version.record_size;
  out.slices = out.slices || walk.rest || (deciding.size() > 1 && bytes > kMostDeciding);
  if (out.slices) return out;
  for (const mvcc::KeyVersion& version : deciding) {
    mvcc::Record record;
    if (deciding_.has(version)) continue;
    if (state_.store.hot(version, &record) && resolve(version, record)) continue;
    out.records.push_back(version);
  }
  return out;
}

bool Applier::resolve(const mvcc::KeyVersion& version, mvcc::Record record) {
  bool ok = false;
  std::string_view value = value_of(record, &ok);
  if (ok) deciding_.add(version.mod, std::string(value));
  return ok;
}

// ---- Applying
// --------------------------------------------------------------------------------------------------------

std::span<const mvcc::Event> Applier::apply(Index index, Term term, const plugin::Buffer& data, bool answer,
                                            uint64_t now_ns, Outcome* out) {
  const int64_t before = state_.store.revision();
  auto events = state_.store.apply(index, term, [&](mvcc::Apply& apply) {
    // Nonsense in the log is refused on every member alike, and changes nothing.
    if (auto entry = decode_entry(data)) {
      if (!denied(*entry, out)) dispatch(apply, *entry, answer, now_ns, out);
    } else {
      out->error = api::untranslated("etcdserver: malformed log entry");
    }
  });
  deciding_.clear();
  out->revision = state_.store.revision();
  out->changed_keys = out->revision != before;
  return events;
}

void Applier::apply_nothing(Index index, Term term) {
  state_.store.apply(index, term, [](mvcc::Apply&) {});
}

void Applier::apply_change(const raft::Entry& entry, const char* refused, Outcome* out) {
  state_.store.apply(entry.index, entry.term, [&](mvcc::Apply& apply) {
    std::optional<raft::ConfChange> change = raft::decode_conf_change(entry.data);
    if (refused != nullptr || !change) {
      out->error = api::untranslated(std::string("etcdserver: membership change refused: ") +
                                     (refused != nullptr ? refused : "malformed"));
      return;
    }
    MemberInfo told;
    const bool has_info =
        !change->context.empty() && decode_member({change->context.chars(), change->context.size()}, &told);
    for (const raft::ChangeItem& item : change->items)
      change_member(apply, item, has_info && told.id == item.member.value ? &told : nullptr);
  });
  out->revision = state_.store.revision();
}

void Applier::change_member(mvcc::Apply& apply, const raft::ChangeItem& item, const MemberInfo* told) {
  using Kind = raft::ChangeItem::Kind;
  const uint64_t id = item.member.value;
  const MemberInfo* known = state_.membership.find(id);
  if (id == 0 || (known == nullptr && (told == nullptr || item.kind == Kind::kUpdate))) return;
  if (item.kind == Kind::kRemove) return remove_member(apply, id, {});
  MemberInfo info = known != nullptr ? *known : *told;
  if (item.kind == Kind::kUpdate) {
    if (told != nullptr) info.peer_urls = told->peer_urls;
  } else {
    info.is_learner = item.kind == Kind::kAddLearner;
  }
  apply.set_meta(member_key(id), encode_member(info));
  state_.membership.set(std::move(info));
}

void Applier::remove_member(mvcc::Apply& apply, uint64_t id, const peer::Promised& shared) {
  state_.membership.remove(id, shared);
  apply.set_meta(member_key(id), "");
  apply.set_meta(removed_key(id),
                 std::to_string(shared.term.value) + " " + std::to_string(shared.last_index.value));
}

// The member that admitted the request may have had stale users and roles, and a lease's keys may have
// changed.
bool Applier::denied(const EntryView& entry, Outcome* out) const {
  if (state_.standby.is_standby()) {
    out->error = refusal_by_standby(entry);
    return out->error.has_value();
  }
  if (!state_.auth.enabled()) return false;
  const auto [where, method] = authorization_of(entry.kind);
  if (where != EntryKindInfo::Checked::kAtApply) return false;
  std::string_view request = entry.request;
  std::string recursive;
  if (entry.kind == EntryKind::kV2Write) {
    if (v2::Request r;
        v2::decode(request, &r) && r.reaches_into_directory() && state_.v2.is_directory(r.path)) {
      r.recursive = true;
      request = recursive = v2::encode(r);
    }
  }
  wire::Arena arena;
  auth::Access access;
  auth::Identity identity;
  const bool known = auth::decode_identity(entry.identity, &identity);
  if (auth::expand(method, request, arena, &access) != wire::DecodeError::kNone) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
  } else if (const auto error =
                 auth::check(state_.auth, state_.lessor, known ? &identity : nullptr, access)) {
    out->error = api::rpc_error(*error);
  }
  QUORATE_ASSERT(access.roles == auth::kNoRole, "a release without built-in roles applies an entry alike");
  return out->error.has_value();
}

void Applier::change_auth(mvcc::Apply& apply, std::string_view request, Outcome* out) {
  const auto change = static_cast<auth::Change>(request.empty() ? 0 : request.front());
  out->error = state_.auth.apply(
      change, request.substr(request.empty() ? 0 : 1),
      [&apply](std::string_view key, std::string_view value) { apply.set_meta(key, value); });
  if (!state_.auth.enabled()) state_.tokens.clear();
}

void Applier::log_in(std::string_view request, uint64_t now_ns, Outcome* out) {
  std::string digest;
  auth::Identity identity;
  if (!auth::decode_login(request, &digest, &identity)) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
  } else if (!state_.auth.enabled()) {
    out->error = api::rpc_error(Error::kAuthNotEnabled);
  } else {
    state_.tokens.add(digest, std::move(identity), now_ns);
  }
}

void Applier::write_v2(mvcc::Apply& apply, std::string_view bytes, bool answer, Outcome* out) {
  v2::Request request;
  if (!v2::decode(bytes, &request) || request.action == v2::Action::kGet) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
  } else if (!refused(!request.deletes(), out)) {
    v2::Response response = state_.v2.apply(
        request, [&apply](std::string_view key, std::string_view value) { apply.set_meta(key, value); });
    if (answer) out->v2 = std::make_shared<v2::Response>(std::move(response));
  }
}

void Applier::expire_v2(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  int64_t time_ns = 0;
  if (!parse_number(bytes, &time_ns) || time_ns < 0) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
  } else if (!refused(false, out)) {
    state_.v2.expire(static_cast<uint64_t>(time_ns),
                     [&apply](std::string_view key, std::string_view value) { apply.set_meta(key, value); });
  }
}

void Applier::dispatch(mvcc::Apply& apply, const EntryView& entry, bool answer, uint64_t now_ns,
                       Outcome* out) {
  switch (entry.kind) {
    case EntryKind::kPut:
      return put(apply, entry.request, answer, out);
    case EntryKind::kDeleteRange:
      return remove(apply, entry.request, answer, out);
    case EntryKind::kTxn:
      return txn(apply, entry.request, answer, out);
    case EntryKind::kCompaction:
      return compact(apply, entry.request, out);
    case EntryKind::kLeaseGrant:
      return grant(apply, entry.request, now_ns, out);
    case EntryKind::kLeaseRevoke:
      revoke(apply, entry.request, UINT64_MAX, out);
      return;
    case EntryKind::kLeaseCheckpoint:
      return checkpoint_leases(apply, entry.request, now_ns, out);
    case EntryKind::kAlarm:
      return alarm(apply, entry.request, out);
    case EntryKind::kPublish:
      return publish(apply, entry.request, out);
    case EntryKind::kClusterVersion:
      return cluster_version(apply, entry.request, out);
    case EntryKind::kForgetMembers:
      return forget_members(apply, entry.request, out);
    case EntryKind::kAuthChange:
      return change_auth(apply, entry.request, out);
    case EntryKind::kLogin:
      return log_in(entry.request, now_ns, out);
    case EntryKind::kV2Write:
      return write_v2(apply, entry.request, answer, out);
    case EntryKind::kV2Expire:
      return expire_v2(apply, entry.request, out);
    case EntryKind::kStandbyChanges:
      StandbyApplier(state_).apply_changes(apply, entry.request, UINT64_MAX, out);
      return;
    case EntryKind::kStandbyCommand:
      return StandbyApplier(state_).apply_command(apply, entry.request, out);
    case EntryKind::kRefusal:
      out->error = decode_refusal(entry.request);
      return;
  }
}

bool Applier::refused(bool needs_space, Outcome* out) const {
  if (state_.alarms.active(AlarmType::kCorrupt)) {
    out->error = api::rpc_error(Error::kCorrupt);
  } else if (needs_space && state_.alarms.active(AlarmType::kNoSpace)) {
    out->error = api::rpc_error(Error::kNoSpace);
  }
  return out->error.has_value();
}

namespace {

// A request in the log was checked before it was proposed; what does not decode came from a broken or hostile
// leader.
template <typename Request>
bool decode_request(std::string_view bytes, wire::Arena& arena, Request* request, Outcome* out) {
  if (wire::decode(request, bytes, arena) == wire::DecodeError::kNone) return true;
  out->error = api::untranslated("etcdserver: malformed request in a log entry");
  return false;
}

void refuse(std::optional<Error> error, Outcome* out) {
  if (error) out->error = api::rpc_error(*error);
}

}  // namespace

void Applier::put(mvcc::Apply& apply, std::string_view bytes, bool answer, Outcome* out) {
  wire::Arena arena;
  api::PutRequest r;
  if (refused(true, out) || !decode_request(bytes, arena, &r, out)) return;
  if (auto error = check_put(r)) return refuse(error, out);
  Effects e = effects(apply, answer);
  if (auto error = e.check(r)) return refuse(error, out);
  e.put(r, &out->op);
}

bool Applier::decode_delete(std::string_view bytes, wire::Arena& arena, api::DeleteRangeRequest* r,
                            Outcome* out) const {
  if (refused(false, out) || !decode_request(bytes, arena, r, out)) return false;
  refuse(check_delete(*r), out);
  return !out->error;
}

void Applier::remove(mvcc::Apply& apply, std::string_view bytes, bool answer, Outcome* out) {
  wire::Arena arena;
  api::DeleteRangeRequest r;
  if (decode_delete(bytes, arena, &r, out)) effects(apply, answer).remove(r, &out->op);
}

bool Applier::decode_txn(std::string_view bytes, wire::Arena& arena, api::TxnRequest* r, Outcome* out) const {
  if (!decode_request(bytes, arena, r, out) || refused(cost(*r) > 0, out)) return false;
  // The limit of operations is the proposer's option and was its to check; the rest holds for every member.
  refuse(check_txn(*r, UINT32_MAX), out);
  return !out->error;
}

void Applier::txn(mvcc::Apply& apply, std::string_view bytes, bool answer, Outcome* out) {
  wire::Arena arena;
  api::TxnRequest r;
  if (!decode_txn(bytes, arena, &r, out)) return;
  Execution e = execution(apply, answer, r, &out->txn);
  e.go_on();
  refuse(e.error(), out);
}

void Applier::compact(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  wire::Arena arena;
  api::CompactionRequest r;
  if (refused(false, out) || !decode_request(bytes, arena, &r, out)) return;
  if (r.revision <= state_.store.compacted()) return refuse(Error::kCompacted, out);
  if (r.revision > apply.revision()) return refuse(Error::kFutureRev, out);
  state_.store.compact(apply, r.revision);
}

void Applier::grant(mvcc::Apply& apply, std::string_view bytes, uint64_t now_ns, Outcome* out) {
  wire::Arena arena;
  api::LeaseGrantRequest r;
  if (refused(true, out) || !decode_request(bytes, arena, &r, out)) return;
  if (r.ID == 0) return refuse(Error::kLeaseNotFound, out);
  if (r.TTL > lease::kMaxTtlSeconds) return refuse(Error::kLeaseTTLTooLarge, out);
  if (state_.lessor.exists(r.ID)) return refuse(Error::kLeaseExist, out);
  state_.lessor.grant(r.ID, r.TTL, now_ns);
  apply.set_meta(lease_key(r.ID), std::to_string(r.TTL));
  out->lease_id = r.ID;
  out->lease_ttl = r.TTL;
}

// The lease goes when its last key has gone. False: more than so many are left.
bool Applier::revoke(mvcc::Apply& apply, std::string_view bytes, uint64_t keys, Outcome* out) {
  wire::Arena arena;
  api::LeaseRevokeRequest r;
  if (refused(false, out) || !decode_request(bytes, arena, &r, out)) return true;
  const auto* attached = state_.lessor.keys(r.ID);
  if (attached == nullptr) {
    refuse(Error::kLeaseNotFound, out);
    return true;
  }
  for (; keys != 0 && !attached->empty(); --keys) {
    const std::string key = *attached->begin();
    apply.remove(api::Interval::point(key), nullptr);
    state_.lessor.move_key(key, r.ID, 0);
  }
  if (!attached->empty()) return false;
  if (state_.lessor.checkpoint(r.ID)) apply.set_meta(lease::checkpoint_record_name(r.ID), "");
  state_.lessor.revoke(r.ID);
  apply.set_meta(lease_key(r.ID), "");
  return true;
}

// No alarm refuses it, because renewals wait for their resets.
void Applier::checkpoint_leases(mvcc::Apply& apply, std::string_view bytes, uint64_t now_ns, Outcome* out) {
  std::vector<lease::Checkpoint> checkpoints;
  if (!lease::decode_checkpoints(bytes, &checkpoints)) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
    return;
  }
  lease::Lessor& lessor = state_.lessor;
  const Index index = state_.store.applied() + 1;
  for (const lease::Checkpoint& proposed : checkpoints) {
    if (!lessor.apply_checkpoint(proposed, index.value, now_ns)) continue;
    // Nothing needs this record, but it is part of the state hash, which all releases must compute alike.
    if (!lessor.checkpoints_used()) apply.set_meta(lease::kCheckpointsUsedRecord, "1");
    lessor.set_checkpoints_used();
    const std::optional<lease::Checkpoint> stored = lessor.checkpoint(proposed.id);
    apply.set_meta(lease::checkpoint_record_name(proposed.id),
                   stored ? lease::encode_checkpoint_record(*stored) : "");
  }
}

void Applier::alarm(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  wire::Arena arena;
  api::AlarmRequest r;
  if (!decode_request(bytes, arena, &r, out)) return;
  const Alarms::Alarm alarm{r.memberID, r.alarm};
  switch (r.action) {
    case api::AlarmRequest::AlarmAction::kGet:
      out->alarms = state_.alarms.get(r.alarm);
      return;
    case api::AlarmRequest::AlarmAction::kActivate:
      if (r.alarm == AlarmType::kNone) return;
      state_.alarms.activate(alarm);
      apply.set_meta(alarm_key(alarm), "1");
      out->alarms.push_back(alarm);
      return;
    case api::AlarmRequest::AlarmAction::kDeactivate:
      if (!state_.alarms.deactivate(alarm)) return;
      apply.set_meta(alarm_key(alarm), "");
      out->alarms.push_back(alarm);
      return;
  }
}

void Applier::publish(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  MemberInfo info;
  if (!decode_member(bytes, &info)) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
    return;
  }
  // Only names and client URLs are published; who is a member, and how peers reach it, is decided by
  // membership changes.
  const MemberInfo* known = state_.membership.find(info.id);
  if (known == nullptr) return refuse(Error::kMemberNotFound, out);
  info.peer_urls = known->peer_urls;
  info.is_learner = known->is_learner;
  apply.set_meta(member_key(info.id), encode_member(info));
  state_.membership.set(std::move(info));
}

void Applier::forget_members(mvcc::Apply& apply, std::string_view bytes, Outcome* out) {
  Membership gone;
  if (!decode_members(bytes, &gone)) {
    out->error = api::untranslated("etcdserver: malformed request in a log entry");
    return;
  }
  for (const auto& [id, info] : gone.members()) remove_member(apply, id, shared_log(bytes));
  // A standby has the revisions of its source.
  const uint64_t bump = state_.standby.is_standby() ? 0 : forced_bump(bytes);
  const int64_t max_bump = mvcc::State::kMaxRevision / 2 - apply.revision();
  if (bump == 0 || std::cmp_greater(bump, max_bump)) return;
  apply.skip_revisions(static_cast<int64_t>(bump));
  state_.store.compact(apply, apply.revision());
}

void Applier::cluster_version(mvcc::Apply& apply, std::string_view bytes, Outcome*) {
  if (bytes.size() > 32) return;
  state_.membership.cluster_version = std::string(bytes);
  apply.set_meta(kClusterVersionKey, bytes);
}

// ---- In slices
// ------------------------------------------------------------------------------------------------------------

Applier::Progress Applier::apply_slice(Index index, Term term, const plugin::Buffer& data, bool answer,
                                       Outcome* out,
                                       const std::function<void(std::span<const mvcc::Event>)>& on_events) {
  if (!sliced_) sliced_ = std::make_unique<Sliced>();
  Progress progress = Progress::kDone;
  on_events(state_.store.apply_part(
      [&](mvcc::Apply& apply) { progress = slice(apply, *decode_entry(data), answer, out); }));
  deciding_.clear();
  if (progress != Progress::kDone) return progress;
  sliced_.reset();
  const int64_t before = state_.store.revision();  // the slices' changes are not published yet
  on_events(state_.store.apply(index, term, [](mvcc::Apply&) {}));
  out->revision = state_.store.revision();
  out->changed_keys = out->revision != before;
  return progress;
}

std::vector<mvcc::KeyVersion> Applier::wanted() const { return sliced_->execution->wanted(); }

Applier::Progress Applier::slice(mvcc::Apply& apply, const EntryView& entry, bool answer, Outcome* out) {
  if (!std::exchange(sliced_->authorized, true) && denied(entry, out)) return Progress::kDone;
  if (entry.kind == EntryKind::kLeaseRevoke)
    return revoke(apply, entry.request, slice_keys_, out) ? Progress::kDone : Progress::kMore;
  Sliced& s = *sliced_;
  if (entry.kind == EntryKind::kStandbyChanges) {
    if (!s.standby) s.standby.emplace(state_);
    return s.standby->apply_changes(apply, entry.request, slice_keys_, out) ? Progress::kDone
                                                                            : Progress::kMore;
  }
  const bool removes = entry.kind == EntryKind::kDeleteRange;
  if (!s.execution && removes) {
    if (!decode_delete(entry.request, s.arena, &s.remove, out)) return Progress::kDone;
    s.op.set_request_delete_range(&s.remove);
    s.txn.success = {&s.op, 1};
  } else if (!s.execution && !decode_txn(entry.request, s.arena, &s.txn, out)) {
    return Progress::kDone;
  }
  if (!s.execution) s.execution.emplace(execution(apply, answer, s.txn, removes ? &s.removed : &out->txn));
  const Progress progress = s.execution->go_on(slice_keys_);
  if (progress != Progress::kDone) return progress;
  refuse(s.execution->error(), out);
  if (removes) out->op = std::move(s.removed.ops[0]);
  return progress;
}

}  // namespace quorate::server
