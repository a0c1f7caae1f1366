// The metrics that only the host knows: the process, the plugins and the certificates. [loop]
#pragma once

#include <cstdint>
#include <string>

#include "host/plugins/plugins.h"
#include "quorate/plugin/auth.h"
#include "telemetry/metrics.h"

namespace quorate::host {

class LimitsFile;
class Net;

class HostMetrics {
 public:
  // All are borrowed; the channels may be null. `peer_transport` is the name of a plugin.
  HostMetrics(const Plugins* plugins, const HostAuthBackend* auth, plugin::Channel* channel,
              plugin::Channel* to_source, const Net* net, const LimitsFile* limits,
              std::string peer_transport);
  void write(telemetry::MetricsWriter* out);
  // The samples of telemetry/root_samples.h.
  void write_for_root(telemetry::MetricsWriter* out) const;

 private:
  void write_process(telemetry::MetricsWriter* out);
  uint64_t open_files();

  const Plugins* plugins_;
  const HostAuthBackend* auth_;
  plugin::Channel* channel_;
  plugin::Channel* to_source_;
  const Net* net_;
  const LimitsFile* limits_;
  std::string peer_transport_;
  double start_unix_s_;
  uint64_t open_files_ = 0;
  uint64_t next_count_ns_ = 0;
};

}  // namespace quorate::host
