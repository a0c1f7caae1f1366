// Decides which data release 0.1.0 must not open. It would ignore users, roles and v2 keys, and serve
// everyone. It refuses a log with a segment of version 2, so a member that has such data calls
// wal::Wal::require_version_2(). Other members can still be rolled back to that release.
//
// [thread-safe, no-block]
#pragma once

#include <algorithm>
#include <span>
#include <string_view>

#include "raft/types.h"

namespace quorate::server {

// Whether applying one of the entries may make the first user, role or v2 key.
bool entries_need_version_2(std::span<const raft::Entry> entries);

bool record_needs_version_2(std::string_view name);

// `records`: the store's state records, as pairs of name and value.
template <typename Records>
bool state_needs_version_2(const Records& records) {
  return std::any_of(records.begin(), records.end(),
                     [](const auto& record) { return record_needs_version_2(record.first); });
}

}  // namespace quorate::server
