// How a transport opts in to the I/O threads (--io-threads). Other transports run on the event loop.
#pragma once

#include "quorate/plugin/transport.h"

namespace quorate::plugin {

// From Transport::query(); not an object of its own. The host creates an instance for each I/O thread, and
// serves client connections with those. match(), dial() and all other connections stay with the root.
//
// For an instance, [loop] means:
// - The instance, its sessions and their calls are used by one thread at a time, but not always by the same
//   one. Other instances and the root run beside it, so state that they share must be thread-safe.
// - Core answers later, and never inside on_call(), on_request() or on_message(). That includes respond(101)
//   for a WebSocket, which may follow the on_half_close() of its handshake.
// - A Buffer that was given to a reader may be released on any thread.
class ThreadedTransport {
 public:
  static constexpr const char* kId = "quorate.transport.threaded/1";
  // [loop] *out: one reference to a transport with the root's options, which offers HttpTransport if the root
  // does. After an error the connection that needed it is served by the root.
  virtual Status create_instance(Transport** out) noexcept = 0;

 protected:
  ~ThreadedTransport() = default;
};

}  // namespace quorate::plugin
