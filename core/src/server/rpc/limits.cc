#include "server/rpc/limits.h"

#include <algorithm>

#include "auth/policy.h"
#include "server/replication/replica.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

constexpr uint32_t kMaxLongReads = 8;
constexpr uint32_t kMaxLongWrites = 128;
constexpr uint32_t kMaxParts = 64;
constexpr uint32_t kMaxPages = 64;
constexpr uint32_t kMaxPasswordChecks = 4;
constexpr uint32_t kMaxPasswordHashes = 4;
constexpr uint32_t kMaxExternalLogins = 16;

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

Limits::Limits(Replica& replica)
    : long_reads(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxLongReads)),
      long_writes(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxLongWrites)),
      rewrites(std::make_shared<Semaphore>(*replica.runtime.executor, 1)),
      parts(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxParts)),
      pages(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxPages)),
      password_checks(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxPasswordChecks)),
      password_hashes(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxPasswordHashes)),
      external_logins(std::make_shared<Semaphore>(*replica.runtime.executor, kMaxExternalLogins)),
      logins(replica.runtime.executor),
      // The largest record fits beside another, so that it is not read again for each piece.
      kept_records(plugin::make<flow::Budget>(
          *replica.runtime.executor,
          std::max<uint64_t>(replica.options.budget.slow_clients(), 2 * replica.options.max_request_bytes))),
      kept_requests(
          plugin::make<flow::Budget>(*replica.runtime.executor, replica.options.budget.slow_clients())),
      rewrite_waiters(plugin::make<flow::RetryQueue>(*replica.runtime.executor)),
      replica_(replica) {}

int64_t Limits::quota() const {
  return replica_.options.quota_bytes == 0 ? kDefaultQuotaBytes : replica_.options.quota_bytes;
}

uint64_t Limits::quota_used() const {
  const uint64_t logical =
      replica_.store->logical_size() + replica_.v2.bytes() + kLeaseBytes * replica_.lessor.size();
  if (!replica_.engine_is_volatile()) return logical;
  // With a volatile engine the log is never truncated, so its full segments are what fills the disk.
  return std::max(logical, replica_.wal->stats().full_segment_bytes);
}

bool Limits::within_quota(uint64_t cost) {
  if (quota() < 0 || static_cast<int64_t>(quota_used() + cost) < quota()) return true;
  // Once the alarm is applied every member refuses writes; only deletes and compaction free space.
  const Alarms::Alarm alarm{replica_.membership.self, api::AlarmType::kNoSpace};
  if (replica_.alarms.has(alarm) || alarm_proposed_) return false;
  const api::AlarmRequest request{
      .action = api::AlarmRequest::AlarmAction::kActivate, .memberID = alarm.member, .alarm = alarm.type};
  alarm_proposed_ = true;
  const auto error = replica_.proposals->propose(
      encode_entry(EntryKind::kAlarm, wire::encode_to_string(request), auth::system_identity(replica_.auth)),
      [this](Outcome&) { alarm_proposed_ = false; });
  if (error) alarm_proposed_ = false;
  return false;
}

void Limits::check_applied(const raft::Entry& entry) {
  if (quota() < 0 || static_cast<int64_t>(quota_used()) < quota()) return;
  if (!replica_.alarms.active(api::AlarmType::kNoSpace) && adds_data(entry)) (void)within_quota(0);
}

void Limits::drop_waiters() {
  for (Semaphore* semaphore : semaphores()) semaphore->drop_waiters();
  logins.drop_waiters();
}

}  // namespace quorate::server
