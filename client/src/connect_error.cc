#include "connect_error.h"

#include <mutex>

namespace quorate::client {
namespace {

// The latest TLS error in gRPC's log, which is the only place where gRPC reports the cause.
struct TlsLog {
  std::mutex mutex;
  std::string error;
};

TlsLog& tls_log() {
  static auto* log = new TlsLog;  // gRPC's threads may log during exit
  return *log;
}

// The wording depends on whether a read or a write notices it first.
bool is_hang_up(std::string_view message) {
  return message.ends_with("Socket closed") || message.ends_with("reset by peer") ||
         message.ends_with("Broken pipe") || message.ends_with("Endpoint read failed");
}

}  // namespace

void on_grpc_error(std::string_view file, std::string_view text) {
  if (file.find("ssl_transport_security") == std::string_view::npos) return;
  // These come before or after the server's alert, which is the cause.
  if (text.starts_with("Corruption detected") || text.starts_with("SSL_write failed")) return;
  if (const size_t at = text.rfind(':'); at != std::string_view::npos) text.remove_prefix(at + 1);
  if (text.ends_with('.')) text.remove_suffix(1);
  const std::lock_guard lock(tls_log().mutex);
  tls_log().error = text;
}

std::string explain_connect_error(std::string message, bool uses_tls) {
  for (const std::string_view noise :
       {"last error: ", "UNKNOWN: ", "UNAVAILABLE: ", "remote host: ",
        "Custom verification check failed with error: ", "UNAUTHENTICATED: "}) {
    if (const size_t at = message.find(noise); at != std::string::npos) message.erase(0, at + noise.size());
  }
  if (is_hang_up(message))
    message += uses_tls ? " (does the server use TLS, and accept this client's certificate?)"
                        : " (does the server require TLS?)";
  const std::lock_guard lock(tls_log().mutex);
  if (uses_tls && !tls_log().error.empty() && !message.ends_with("refused"))
    message += ": " + tls_log().error;
  return message;
}

}  // namespace quorate::client
