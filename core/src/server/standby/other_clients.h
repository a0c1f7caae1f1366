// Finds out from the metrics of the source's members whether it has clients beside this standby that a
// fence would not stop. A fenced source refuses writes, but serves its stale keys and renews its leases.
//
// [loop] On the leader.
#pragma once

#include "server/standby/session.h"

namespace quorate::server::standby {

struct ClientCounts {
  uint64_t member = 0;  // 0: the page is not a member's
  uint64_t watch_streams = 0, range_calls = 0;
  int64_t keep_alive_streams = 0;
};
// Reads Prometheus' text format. [thread-safe]
ClientCounts parse_client_counts(std::string_view page);

// Samples every member several times within a second. `done` gets a sentence for each finding, and for each
// member that gave no metrics. It runs once, unless the session is destroyed first. REQUIRES: the standby has
// one watch on the source.
void find_other_clients(Session& session, UniqueFunction<void(std::vector<std::string>)> done);

}  // namespace quorate::server::standby
