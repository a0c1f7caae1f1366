// The console on a member's client listeners. [loop]
#pragma once

#include "gateway/router.h"

namespace quorate::console {

// The page also needs the JSON gateway.
void add_routes(gateway::Router* router);

}  // namespace quorate::console
