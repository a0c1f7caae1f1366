// The routes for probes and monitoring, with etcd 3.7's responses. None of them needs credentials.
//
//   client listeners    /health, /livez, /readyz, /version
//   peer listeners      /members, /version
//
// [loop]
#pragma once

#include "gateway/router.h"
#include "telemetry/monitor.h"

namespace quorate::gateway {

// `monitor` must outlive the sessions that use `router`.
void add_monitoring_routes(Router* router, telemetry::Monitor* monitor);

}  // namespace quorate::gateway
