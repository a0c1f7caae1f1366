#include "server/disk/rollback_guard.h"

#include "auth/auth_store.h"
#include "server/state/entry.h"
#include "v2/store.h"

namespace quorate::server {
namespace {

// Without users and roles every other change of them, such as a mistaken `auth enable`, has no effect.
bool needs_version_2(const raft::Entry& entry) {
  if (entry.type != raft::EntryType::kNormal) return false;
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view || view->request.empty()) return false;
  if (view->kind == EntryKind::kV2Write) return true;
  const auto change = static_cast<auth::Change>(view->request[0]);
  return view->kind == EntryKind::kAuthChange &&
         (change == auth::Change::kUserAdd || change == auth::Change::kRoleAdd);
}

}  // namespace

bool entries_need_version_2(std::span<const raft::Entry> entries) {
  return std::any_of(entries.begin(), entries.end(), needs_version_2);
}

bool record_needs_version_2(std::string_view name) {
  return name.starts_with(auth::kRecordPrefix) || name.starts_with(v2::kRecordPrefix);
}

}  // namespace quorate::server
