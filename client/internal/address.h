// Where an endpoint points. Not installed; quoratectl uses it too. [thread-safe]
#pragma once

#include <cstdint>
#include <string>

#include "quorate/client/options.h"
#include "quorate/client/status.h"

namespace quorate::client {

struct Address {
  std::string target{};  // in gRPC's syntax
  std::string host{};    // without brackets; empty for a Unix socket
  uint16_t port = 0;
  std::string server_name{};  // may end in a port; empty: `host`
  bool tls = false;
};

// Errors are kInvalidArgument.
Result<Address> parse_endpoint(const std::string& endpoint, const TlsOptions& tls);

}  // namespace quorate::client
