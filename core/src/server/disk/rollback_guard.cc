#include "server/disk/rollback_guard.h"

#include "auth/auth_store.h"
#include "lease/checkpoint.h"
#include "server/state/entry.h"
#include "server/state/standby_state.h"
#include "v2/store.h"
#include "wal/format.h"

namespace quorate::server {
namespace {

uint32_t wal_version_for(const raft::Entry& entry) {
  if (entry.type != raft::EntryType::kNormal) return wal::kFormatVersion;
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view || view->request.empty()) return wal::kFormatVersion;
  if (view->kind == EntryKind::kLeaseCheckpoint) return wal::kLeaseCheckpointVersion;
  // Without users and roles every other change of them, such as a mistaken `auth enable`, has no effect.
  const auto change = static_cast<auth::Change>(view->request[0]);
  const bool adds_user_or_role = view->kind == EntryKind::kAuthChange &&
                                 (change == auth::Change::kUserAdd || change == auth::Change::kRoleAdd);
  return adds_user_or_role || view->kind == EntryKind::kV2Write ? wal::kLargeBatchVersion
                                                                : wal::kFormatVersion;
}

}  // namespace

uint32_t wal_version_for_entries(std::span<const raft::Entry> entries) {
  uint32_t version = wal::kFormatVersion;
  for (const raft::Entry& entry : entries) version = std::max(version, wal_version_for(entry));
  return version;
}

uint32_t wal_version_for_record(std::string_view name) {
  if (name == kStandbyRecord) return wal::kStandbyVersion;
  if (name.starts_with(lease::kCheckpointRecords)) return wal::kLeaseCheckpointVersion;
  return name.starts_with(auth::kRecordPrefix) || name.starts_with(v2::kRecordPrefix)
             ? wal::kLargeBatchVersion
             : wal::kFormatVersion;
}

}  // namespace quorate::server
