// Joins the two halves of a client connection that an IoThread serves. The I/O half has the socket, the
// filter and the session. The loop's half is what core sees. It also does the handshake and the closing, as
// filters are guaranteed. Internal to net.
#pragma once

#include "libs/io/bridge/bridge.h"
#include "libs/io/net/connection.h"
#include "libs/io/net/io/socket_handoff.h"

namespace quorate::host {

class IoThread;

class ThreadLink final : public BridgedConnection {
 public:
  // [loop] Builds the I/O half from `handoff`.
  ThreadLink(SocketConnection* loop_half, IoThread* thread, SocketHandoff handoff);
  // [loop] Has the thread begin a session of its own `instance` of the transport, with the bytes so far.
  void start(plugin::Transport* instance, plugin::ByteView first, plugin::ByteView rest);

  // [loop] The loop watches the socket until its first event while the thread runs, so idle ones never move.
  void on_ready(uint32_t events);
  // [loop] After the thread has stopped.
  void watch_on_loop();

  // [loop] Runs `action` on the I/O half, unless that has closed by then.
  void forward(UniqueFunction<void(SocketConnection&)> action);

  // [io] The session has ended, and the socket is no longer watched. `is_graceful`: all its bytes were sent.
  void hand_back(bool is_graceful, bool has_eof);

 private:
  void on_output(uint64_t bytes) override;
  void on_received(uint64_t bytes) override;
  void take_back(bool is_graceful, bool has_eof);

  // [io]
  plugin::Ref<SocketConnection> io_half_;  // null once it is handed back

  // [loop]
  SocketConnection& loop_half_;
  IoThread& thread_;
  bool is_watched_by_loop_ = true;
};

}  // namespace quorate::host
