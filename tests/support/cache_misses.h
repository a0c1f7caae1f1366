// A tiny cache does not prove that a test reads the engine, because unsynced batches can serve every read.
#pragma once

#include <string>

#include "quorate/node.h"
#include "support/process.h"
#include "telemetry/metrics.h"
#include "telemetry/monitor.h"

namespace quorate::test {

// The records that a process has looked up in its engine, from its page of metrics.
inline double cache_misses(const std::string& page) {
  const std::string name = "\nquorate_cache_misses_total ";
  const size_t at = page.find(name);
  return at == std::string::npos ? 0 : std::stod(page.substr(at + name.size()));
}

inline double cache_misses(Node& node) {
  telemetry::MetricsWriter page;
  node.monitor().write_metrics(&page);
  return cache_misses(std::string(page.text()));
}

inline double cache_misses_at(const std::string& url) {
  return cache_misses(run({{find_program("curl"), "-s", "--noproxy", "*", url + "/metrics"}}).out);
}

}  // namespace quorate::test
