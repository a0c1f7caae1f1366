// Lets a transport tell the operator why it ends a connection. A host may lack it.
#pragma once

#include <string_view>

#include "quorate/plugin/transport.h"

namespace quorate::plugin {

// [loop] From Connection::query(). Not an object of its own: it lives as long as the connection.
class CloseLog {
 public:
  static constexpr const char* kId = "quorate.transport.close-log/1";
  // Logs `reason`, which is borrowed, with the peer's address and at a limited rate. Closes nothing.
  virtual void log_close(ByteView reason) noexcept = 0;

 protected:
  ~CloseLog() = default;
};

// For a session that closes gracefully because of its peer. The host logs a returned error by itself.
inline void log_close(Connection* connection, std::string_view reason) {
  if (auto* log = static_cast<CloseLog*>(connection->query(CloseLog::kId)))
    log->log_close({reason.data(), reason.size()});
}

}  // namespace quorate::plugin
