// The state that a Watch call needs only if its client falls behind or half-closes it, if it is sent
// something very large, or if one of its watches is suspended. It is allocated on first use, and in one
// piece: a second pointer would put every Watch call into the allocator's next size class.
#pragma once

#include <optional>

#include "server/services/watch/watch_output.h"
#include "server/services/watch/watch_permissions.h"

namespace quorate::server {

struct WatchExtras {
  WatchOutput::State output;
  WatchPermissions::State permissions;
  std::optional<plugin::Buffer> held_request;  // it came in the middle of a response
  bool are_requests_paused = false;            // until the client has read
  bool is_half_closed = false;
};

}  // namespace quorate::server
