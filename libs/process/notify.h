// systemd's Type=notify.
#pragma once

#include <string>

namespace quorate::host {

// Sends "READY=1" or the like to the socket that $NOTIFY_SOCKET names; does nothing without one. False: it
// was named, and the message did not go out. Does not wait.
bool notify_systemd(const std::string& state);

// Asks for ten more minutes to start or stop in. Otherwise long work is killed, and begun again, for ever.
void extend_systemd_timeout();

}  // namespace quorate::host
