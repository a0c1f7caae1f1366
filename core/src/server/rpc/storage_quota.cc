#include "server/rpc/storage_quota.h"

#include <algorithm>

#include "auth/policy.h"
#include "base/assert.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

bool adds_data(const raft::Entry& entry) {
  const auto view = entry.type == raft::EntryType::kNormal ? decode_entry(entry.data) : std::nullopt;
  if (!view) return false;
  if (v2::Request request; view->kind == EntryKind::kV2Write)
    return v2::decode(view->request, &request) && !request.deletes();
  if (view->kind != EntryKind::kTxn)
    return view->kind == EntryKind::kPut || view->kind == EntryKind::kLeaseGrant;
  wire::Arena arena;
  api::TxnRequest txn;
  return wire::decode(&txn, view->request, arena) == wire::DecodeError::kNone && cost(txn) > 0;
}

}  // namespace

int64_t StorageQuota::limit() const {
  return parts_.env.options.quota_bytes == 0 ? kDefaultQuotaBytes : parts_.env.options.quota_bytes;
}

uint64_t StorageQuota::used() const {
  const uint64_t logical = parts_.state.store().logical_size() + parts_.state.v2.bytes() +
                           kLeaseBytes * parts_.state.lessor.size();
  if (!parts_.env.engine_is_volatile()) return logical;
  // With a volatile engine the log is never truncated, so its full segments are what fills the disk.
  return std::max(logical, parts_.wal->stats().full_segment_bytes);
}

bool StorageQuota::admit(uint64_t bytes) {
  if (fits(bytes)) return true;
  propose_alarm();
  return false;
}

void StorageQuota::on_applied(const raft::Entry& entry) {
  if (is_used_up() && !parts_.state.alarms.active(api::AlarmType::kNoSpace) && adds_data(entry))
    propose_alarm();
}

void StorageQuota::propose_alarm() {
  const Alarms::Alarm alarm{parts_.state.membership.self, api::AlarmType::kNoSpace};
  if (parts_.state.alarms.has(alarm) || is_alarm_in_flight_) return;
  const api::AlarmRequest request{
      .action = api::AlarmRequest::AlarmAction::kActivate, .memberID = alarm.member, .alarm = alarm.type};
  is_alarm_in_flight_ = true;
  const auto error =
      parts_.proposals->propose(encode_entry(EntryKind::kAlarm, wire::encode_to_string(request),
                                             auth::system_identity(parts_.state.auth)),
                                [this](Outcome&) {
                                  QUORATE_ASSERT(is_alarm_in_flight_, "a proposal has one outcome");
                                  is_alarm_in_flight_ = false;
                                });
  if (error) is_alarm_in_flight_ = false;  // the next refused write tries again
}

}  // namespace quorate::server
