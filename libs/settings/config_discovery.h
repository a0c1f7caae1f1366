// --discovery-srv: the initial cluster from DNS, for a member that has no data yet.
#pragma once

#include "libs/settings/config.h"
#include "libs/settings/srv.h"

namespace quorate::host {

// Whether the initial cluster is still to be looked up. Until then it is empty, so that no cluster can be
// founded by mistake.
inline bool needs_discovery(const Config& config) { return config.initial_cluster.empty(); }

struct DiscoveryLookups {
  SrvLookup records = system_srv_lookup;
  Lookup addresses = system_lookup;
};

// Sets the initial cluster of *config to one member for each SRV record, and logs it. Exactly one record must
// lead to this member's advertised peer URL. Blocks. Errors name the records. `log` may be null.
plugin::Status discover_members(Config* config, LogSink* log, const DiscoveryLookups& lookups = {});

}  // namespace quorate::host
