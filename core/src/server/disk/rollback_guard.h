// Decides which data an older release must not open. Release 0.1.0 would ignore users, roles and v2 keys, and
// serve everyone. Release 0.2.0 would renew a lease without resetting its checkpoint, and take writes on
// a standby. Each refuses a log with
// a segment of a version that it does not know, so a member that has such data calls
// wal::Wal::require_version(). Other members can still be rolled back.
//
// [thread-safe, no-block]
#pragma once

#include <algorithm>
#include <span>
#include <string_view>

#include "raft/types.h"

namespace quorate::server {

// The lowest version of a log segment that keeps out the releases that would misread the entries.
uint32_t wal_version_for_entries(std::span<const raft::Entry> entries);

uint32_t wal_version_for_record(std::string_view name);

// `records`: the store's state records, as pairs of name and value.
template <typename Records>
uint32_t wal_version_for_state(const Records& records) {
  uint32_t version = 1;
  for (const auto& record : records) version = std::max(version, wal_version_for_record(record.first));
  return version;
}

}  // namespace quorate::server
