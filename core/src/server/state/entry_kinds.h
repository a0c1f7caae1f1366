// Says what each kind of log entry means to the rest of the server. No decision depends on the order of
// EntryKind, so a new kind needs a row here, with every column, and its authorization.
//
// [thread-safe] It is constant.
#pragma once

#include <array>
#include <cstddef>
#include <string_view>

#include "api/method.h"
#include "server/state/entry.h"

namespace quorate::server {

struct EntryKindInfo {
  // A standby sends a write of keys or leases to its source. A compaction counts as one.
  enum class Route : uint8_t { kKeyWrite, kOtherWrite };
  // What a standby does with such an entry in its log.
  enum class OnStandby : uint8_t {
    kApply,
    kRetry,       // it comes from a member that has just joined, and has not seen the role yet
    kRefuseAuth,  // users and roles come from the source
    kRefuseV2,
  };
  // Where the entry's caller is checked again, beyond its admission. The check at apply is replicated, so a
  // kind must not move into it or out of it: members of two releases would diverge (ADR 13).
  enum class Checked : uint8_t { kNowhere, kAtLeader, kAtApply };
  struct Authorization {
    Checked where;
    api::MethodId method;  // whose policy applies to the entry's request
  };
  // Whether a member that starts without a leader may serve reads before it has applied such an entry.
  enum class AtStart : uint8_t { kHoldsReads, kIgnored };

  EntryKind kind;
  std::string_view metric_label;  // `op` of etcd_server_apply_duration_seconds; a released one must stay
  std::string_view log_name;      // in the warning about a slow apply
  Route route;
  OnStandby on_standby;
  AtStart at_start;
};

// The last four labels were released as numbers.
inline constexpr auto kEntryKinds = [] {
  using enum EntryKind;
  using enum EntryKindInfo::Route;
  using enum EntryKindInfo::OnStandby;
  using enum EntryKindInfo::AtStart;
  // clang-format off
  return std::to_array<EntryKindInfo>({
      {kPut,             "Put",                  "put",              kKeyWrite,   kRetry,      kHoldsReads},
      {kDeleteRange,     "DeleteRange",          "delete_range",     kKeyWrite,   kRetry,      kHoldsReads},
      {kTxn,             "Txn",                  "txn",              kKeyWrite,   kRetry,      kHoldsReads},
      {kCompaction,      "Compaction",           "compaction",       kKeyWrite,   kRetry,      kHoldsReads},
      {kLeaseGrant,      "LeaseGrant",           "lease_grant",      kKeyWrite,   kRetry,      kHoldsReads},
      {kLeaseRevoke,     "LeaseRevoke",          "lease_revoke",     kKeyWrite,   kRetry,      kHoldsReads},
      {kAlarm,           "Alarm",                "alarm",            kOtherWrite, kApply,      kIgnored},
      {kPublish,         "ClusterMemberAttrSet", "publish",          kOtherWrite, kApply,      kIgnored},
      {kClusterVersion,  "ClusterVersionSet",    "cluster_version",  kOtherWrite, kApply,      kIgnored},
      {kForgetMembers,   "ForgetMembers",        "forget_members",   kOtherWrite, kApply,      kIgnored},
      {kAuthChange,      "AuthChange",           "auth_change",      kOtherWrite, kRefuseAuth, kIgnored},
      {kLogin,           "Authenticate",         "authenticate",     kOtherWrite, kApply,      kIgnored},
      {kV2Write,         "V2Write",              "v2_write",         kOtherWrite, kRefuseV2,   kHoldsReads},
      {kV2Expire,        "V2Expire",             "v2_expire",        kOtherWrite, kApply,      kHoldsReads},
      {kRefusal,         "15",                   "refusal",          kOtherWrite, kApply,      kHoldsReads},
      {kLeaseCheckpoint, "16",                   "lease_checkpoint", kOtherWrite, kRetry,      kHoldsReads},
      {kStandbyChanges,  "17",                   "standby_changes",  kOtherWrite, kApply,      kHoldsReads},
      {kStandbyCommand,  "18",                   "standby_command",  kOtherWrite, kApply,      kHoldsReads},
  });
  // clang-format on
}();

// Returns how an entry of that kind is authorized. Only members propose those that are checked nowhere, apart
// from a login, which is public.
constexpr EntryKindInfo::Authorization authorization_of(EntryKind kind) {
  using enum EntryKindInfo::Checked;
  using Id = api::MethodId;
  switch (kind) {
    case EntryKind::kPut:
      return {kAtApply, Id::kKVPut};
    case EntryKind::kDeleteRange:
      return {kAtApply, Id::kKVDeleteRange};
    case EntryKind::kTxn:
      return {kAtApply, Id::kKVTxn};
    case EntryKind::kLeaseRevoke:
      return {kAtApply, Id::kLeaseRevoke};
    case EntryKind::kV2Write:
      return {kAtApply, Id::kV2Write};
    case EntryKind::kAuthChange:  // Every change needs root, as this one does.
      return {kAtApply, Id::kAuthDisable};
    case EntryKind::kCompaction:
      return {kAtLeader, Id::kKVCompact};
    case EntryKind::kLeaseGrant:
      return {kAtLeader, Id::kLeaseGrant};
    case EntryKind::kAlarm:
      return {kAtLeader, Id::kMaintenanceAlarm};
    case EntryKind::kPublish:
    case EntryKind::kClusterVersion:
    case EntryKind::kForgetMembers:
    case EntryKind::kLogin:
    case EntryKind::kV2Expire:
    case EntryKind::kRefusal:
    case EntryKind::kLeaseCheckpoint:
    case EntryKind::kStandbyChanges:
    case EntryKind::kStandbyCommand:
      break;
  }
  return {kNowhere, {}};
}

// Returns whether a kind has that number. decode_entry() accepts no other.
constexpr bool is_entry_kind(size_t number) { return number >= 1 && number <= kEntryKinds.size(); }

constexpr const EntryKindInfo& info_of(EntryKind kind) {
  return kEntryKinds.at(static_cast<size_t>(kind) - 1);
}

static_assert(kEntryKinds.size() == static_cast<size_t>(EntryKind::kLast), "each kind has a row");
static_assert(
    [] {
      for (const EntryKindInfo& row : kEntryKinds) {
        if (&info_of(row.kind) != &row) return false;
      }
      return true;
    }(),
    "the rows are in the order of their numbers");

}  // namespace quorate::server
