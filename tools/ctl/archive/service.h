// `quoratectl backup run`: the agent on this machine, with its metrics and health routes.
#pragma once

#include "tools/ctl/archive/environment.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::archive {

struct AgentOptions {
  Schedule schedule;
  std::string metrics_ip{};
  int metrics_port = 0;  // 0: none
};

// Runs until SIGINT or SIGTERM. Throws Failure if the source or the store is unusable at the start.
void run_agent(const Context& context, const Archive& archive, const AgentOptions& options);

}  // namespace quorate::ctl::archive
