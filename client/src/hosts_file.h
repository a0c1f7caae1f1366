// Looks up a name in the hosts file. [thread-safe]
#pragma once

#include <cstdint>
#include <string>

namespace quorate::client {

// A gRPC target with all addresses that the file gives to `host`; empty if it gives none or cannot be read.
std::string target_from_hosts_file(const std::string& host, uint16_t port,
                                   const std::string& path = "/etc/hosts");

}  // namespace quorate::client
