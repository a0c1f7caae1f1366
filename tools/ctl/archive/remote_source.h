// A Source that is reached through etcd's public API.
#pragma once

#include "tools/ctl/agent_log.h"
#include "tools/ctl/archive/agent_clock.h"
#include "tools/ctl/archive/source.h"
#include "tools/ctl/context.h"

namespace quorate::ctl::archive {

// The first three are borrowed, also by its followers. A stop request ends all calls. Does not use the
// network.
std::unique_ptr<Source> open_remote_source(const Context& context, const AgentClock& clock, AgentLog& log,
                                           std::stop_token stop);

}  // namespace quorate::ctl::archive
