// `quoratectl backup run`: chooses the timeline to record, expires old objects, and serves metrics.
#pragma once

#include "tools/ctl/archive/recorder.h"

namespace quorate::ctl::archive {

struct AgentOptions {
  Schedule schedule;
  int64_t retain_ns = 0;  // 0: for ever
  std::string metrics_ip{};
  int metrics_port = 0;  // 0: none
};

// Runs until SIGINT or SIGTERM. Throws Failure if the source or the store is unusable at the start.
void run_agent(const Context& context, const Archive& archive, const AgentOptions& options);

// Deletes the objects that no restore to `cutoff_ns` or later needs, and returns their number. Whatever it
// cannot read as this backup's stays. An interruption leaves no gap. [thread-safe]
uint64_t expire(const Archive& archive, int64_t cutoff_ns, const std::stop_token& stop);

}  // namespace quorate::ctl::archive
