// Joins the two halves of a client connection that an IoThread serves. The I/O half has the socket, the
// filter and the session. The loop's half is what core sees, and takes part in the shared budgets with the
// figures that the other reports. It also does the handshake and the closing, as filters are promised.
// Internal to net.
#pragma once

#include "host/bridge/bridge.h"
#include "host/net/connection.h"

namespace quorate::host {

class IoThread;

class ThreadLink final : public BridgedConnection {
 public:
  // [loop] Has a thread serve the connection, whose first bytes were `first` and `rest`. False: it must stay.
  static bool hand_over(SocketConnection* connection, plugin::Transport* transport, plugin::ByteView first,
                        plugin::ByteView rest);

  // [loop] The loop watches the socket until its first event while the thread runs, so idle ones never move.
  void on_ready(uint32_t events);
  // [loop] After the thread has stopped.
  static void watch_on_loop(SocketConnection* io_half);

  // [loop] Runs `action` on the I/O half, unless that has closed by then.
  void forward(UniqueFunction<void(SocketConnection&)> action);
  // [loop] The transport's charges share a budget with core's, which may have changed.
  void on_core_usage();
  uint64_t open_calls() const { return known_.open_calls; }  // [loop]

  // [io]
  void on_transport_usage();
  // [io] The session has ended, and the socket is no longer watched. `is_graceful`: all its bytes were sent.
  void hand_back(bool is_graceful);

 private:
  struct Usage {
    uint64_t charged = 0, open_calls = 0;
    uint64_t blocked_bytes = 0;  // queued for a socket that is full
    uint64_t sent = 0, received = 0;
  };
  ThreadLink(SocketConnection* connection, IoThread* thread);
  void start(plugin::Transport* instance, plugin::ByteView first);
  bool charge_output(uint64_t bytes) override;
  uint64_t free_output_window() const override;
  bool charge_for_thread(uint64_t bytes);
  void send_report(uint64_t delivered) override;
  void on_report(const Usage& usage, uint64_t delivered);
  void take_back(bool is_graceful, bool has_eof);

  // [io]
  plugin::Ref<SocketConnection> io_half_;  // null once it is handed back
  Usage reported_;

  // [loop]
  SocketConnection& loop_half_;
  IoThread& thread_;
  Usage known_;
  bool is_watched_by_loop_ = true;
  uint64_t in_flight_ = 0;
  uint64_t told_charged_ = 0, told_calls_;
};

}  // namespace quorate::host
