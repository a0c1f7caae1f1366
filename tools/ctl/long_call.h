// Calls whose work grows with the data.
#pragma once

#include "tools/ctl/context.h"

namespace quorate::ctl {

// As Context::try_call(). Unless --command-timeout is given, the call may take as long as an endpoint
// responds to other requests and, with `needs_leader`, is a voter that has a leader.
client::Status call_while_alive(const Context& context, const Arguments& arguments, std::string_view method,
                                const Message& request, Message& response, bool needs_leader = false);

}  // namespace quorate::ctl
