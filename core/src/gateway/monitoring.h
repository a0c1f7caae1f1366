// The routes for probes and monitoring, with etcd 3.7's responses. None of them needs credentials.
//
//   client listeners    /health, /livez, /readyz, /metrics, /version
//   metrics listeners   /health, /livez, /readyz, /metrics
//   peer listeners      /members, /version
//
// [loop]
#pragma once

#include "gateway/router.h"
#include "telemetry/monitor.h"

namespace quorate::gateway {

// `monitor` must outlive the sessions that use `router`. `host_metrics` adds to each scrape.
using MetricsSource = std::function<void(telemetry::MetricsWriter*)>;
// `gzip` returns nothing if it fails.
using Gzip = std::string (*)(std::string_view text);
void add_monitoring_routes(Router* router, telemetry::Monitor* monitor, const MetricsSource& host_metrics,
                           Gzip gzip);

}  // namespace quorate::gateway
