// Explains why gRPC could not connect. [thread-safe]
#pragma once

#include <string>
#include <string_view>

namespace quorate::client {

// Takes an error from gRPC's log, and the source file that logged it. The latest TLS cause is kept.
void on_grpc_error(std::string_view file, std::string_view text);

// gRPC's message without its wrappers, with a hint if the server hung up, and with the latest TLS cause.
std::string explain_connect_error(std::string message, bool uses_tls);

}  // namespace quorate::client
