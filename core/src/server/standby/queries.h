// What a standby asks its source in more than one place. Keys are read by transactions only, so that every
// Range call that the source counts is another client's.
//
// [loop] `done` runs once, never before the function returns, and not after `source` is destroyed.
#pragma once

#include <vector>

#include "backup/change_stream.h"
#include "server/standby/source_client.h"
#include "server/state/alarms.h"

namespace quorate::server::standby {

// Linearizable. The member that the header names has applied the header's revision.
void read_header(SourceClient& source, SourceClient::Done<api::ResponseHeader> done,
                 uint64_t timeout_ns = SourceClient::kAdaptiveTimeout);

inline constexpr std::string_view kLacksRights =
    "the standby's user needs the role quorate:standby and readwrite on all keys of the source, or root if "
    "that is "
    "etcd or Quorate 0.10; grant them, or set --standby-user";
// Fails with that text if the source would refuse something that a standby or its promotion needs.
void check_rights(SourceClient& source, UniqueFunction<void(const api::RpcError&)> done);

struct SourceState {
  int64_t revision = 0;
  std::vector<Alarms::Alarm> alarms{};
};
// Linearizable, in two round trips. etcd's own list of alarms would cost it a write to its log.
void read_state(SourceClient& source, SourceClient::Done<SourceState> done);

// The number of keys at a revision. Errors: also kCompacted and kFutureRev.
void count_keys(SourceClient& source, int64_t revision, SourceClient::Done<int64_t> done);

// The first of the revisions `low` to `high` that can still be read, which is the compacted one unless it is
// `low`; high + 1 if there is none. REQUIRES: 1 <= low <= high.
void find_oldest_revision(SourceClient& source, int64_t low, int64_t high, SourceClient::Done<int64_t> done);

// The granted TTLs. Leases that have ended are left out. REQUIRES: `ids` is not empty.
void look_up_leases(SourceClient& source, std::vector<int64_t> ids,
                    SourceClient::Done<std::vector<backup::LeaseGrant>> done);

// The member ids of the CORRUPT alarms, a seal among them.
void list_fences(SourceClient& source, SourceClient::Done<std::vector<uint64_t>> done);
void set_fence(SourceClient& source, uint64_t fence, bool is_raised,
               UniqueFunction<void(const api::RpcError&)> done);

}  // namespace quorate::server::standby
