// All that a client's connection takes along when it moves from the main loop to an I/O thread.
//
// A connection moves once, after its handshake and before its session begins. The main loop fills this in,
// and builds the I/O half from it before that thread can see either. The loop's half still owns the
// descriptor, and the text that `info` refers to; it outlives the I/O half. See ThreadLink. Internal to net.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "libs/io/net/net.h"
#include "libs/io/net/secure_layer.h"
#include "libs/io/net/socket_input.h"
#include "libs/io/net/socket_output.h"

namespace quorate::host {

struct SocketHandoff {
  int fd = -1;
  SocketInput input;
  SocketOutput::Handoff output;             // what the handshake has left to send
  std::optional<SecureLayer::Handoff> tls;  // is empty for plaintext
  plugin::ConnectionInfo info;
  std::shared_ptr<const ListenOptions> options;
  std::string remote;
};

}  // namespace quorate::host
