// A TCP proxy in front of the members of a cluster. It copies bytes and knows no protocol, so gRPC, HTTP and
// TLS pass through unchanged.
//
// Each client connection goes to the next member in turn. A member that cannot be reached is marked inactive:
// it is probed periodically, and offered a client only when no active member takes that client.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "libs/io/loop/loop.h"
#include "quorate/plugin/host.h"

namespace quorate::host {

struct TcpProxyOptions {
  std::string listen_address;               // host:port
  std::vector<std::string> endpoints;       // host:port; a name is resolved for each connection
  std::chrono::nanoseconds retry_delay{};   // between the probes of an inactive member
  std::chrono::nanoseconds dial_timeout{};  // for a name lookup, and for each of its addresses
};

// [loop] Open connections belong to the loop, and are closed when it is destroyed.
class TcpProxy {
 public:
  // `loop` and `log` are borrowed. The loop must not run after the proxy is destroyed.
  TcpProxy(AsioExecutor* loop, plugin::Log* log, TcpProxyOptions options);
  ~TcpProxy();

  // Starts to listen. Blocks while it resolves names. Fails if the address cannot be bound, if an endpoint is
  // the proxy itself, or if no endpoint resolves.
  plugin::Status start();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace quorate::host
