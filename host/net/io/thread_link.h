// What a connection has while an I/O thread serves its socket, and afterwards until it has delivered what
// that thread had received. Internal to net. [loop]
#pragma once

#include "host/net/connection.h"
#include "host/net/io/io_socket.h"

namespace quorate::host {

struct SocketConnection::ThreadLink {
  bool has_input() const { return input_begin != input.size(); }

  std::shared_ptr<IoSocket> socket;  // null: it is back on the loop
  std::vector<uint8_t> input;        // plaintext
  size_t input_begin = 0;            // the bytes before it were delivered
  uint64_t held = 0;                 // bytes of it that count against the hub's budget
  bool has_news = false;
  uint64_t traffic = 0;  // since the hub's last review
};

}  // namespace quorate::host
