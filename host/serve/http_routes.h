// The one place where the server's HTTP routes are put together.
#pragma once

#include "gateway/router.h"
#include "host/serve/host_metrics.h"
#include "libs/settings/config.h"
#include "quorate/node.h"

namespace quorate::host {

// From --cors and --host-whitelist.
gateway::AccessOptions http_access(const Config& config);

// Where a browser finds the console of --enable-console. Empty if only Unix sockets serve it.
std::vector<std::string> console_urls(const Config& config);

// Called once, after the node has been opened and before the loop runs. `node` outlives all connections.
void add_http_routes(gateway::Router* router, const Config& config, Node* node, Executor* executor,
                     HostMetrics host_metrics);

}  // namespace quorate::host
