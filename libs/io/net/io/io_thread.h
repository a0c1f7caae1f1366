// A group of client connections with an event loop, a hub and transport instances of its own. Either its
// thread runs it, or the main loop does so within its own iterations, which spares a request two wake-ups.
// Internal to net.
#pragma once

#include <map>
#include <thread>

#include "libs/io/bridge/bridge.h"
#include "libs/io/net/connection.h"

namespace quorate::host {

// [loop] unless said otherwise. It begins on the main loop.
class IoThread {
 public:
  // Throws std::system_error without descriptors.
  explicit IoThread(Hub* main);
  ~IoThread();  // REQUIRES: close_all() was called
  IoThread(const IoThread&) = delete;
  IoThread& operator=(const IoThread&) = delete;

  // If the system refuses, the group stays on the main loop.
  void start();
  void stop();  // waits for the end of the thread's iteration
  bool is_running() const { return thread_.joinable(); }
  // Stops the thread and ends every connection, on both sides.
  void close_all();
  // REQUIRES: !is_running().
  void on_ready(SocketConnection* io_half, uint32_t events);
  void on_main_iteration_end();

  // Null: the transport must stay on the main loop.
  plugin::Transport* instance_of(plugin::Transport* root);
  Bridge* bridge() { return bridge_.get(); }
  Hub& main_hub() { return main_; }
  Hub* hub() { return hub_.get(); }  // to be used only by tasks of the bridge

  uint64_t connections = 0;
  uint64_t received = 0;  // bytes, since IoThreads last counted them

 private:
  struct Reporter final : TurnEnd {
    void on_turn_end() noexcept override { bridge->send_urgent_reports(); }
    Bridge* bridge = nullptr;
  };
  void run(const std::stop_token& stop);
  void wake_at(uint64_t at_ns);

  Hub& main_;
  std::map<plugin::Transport*, plugin::Ref<plugin::Transport>> instances_;
  AsioExecutor executor_;
  const std::shared_ptr<Hub> hub_;
  const std::shared_ptr<Bridge> bridge_;
  Reporter reporter_;
  // While the main loop runs it.
  TimerId timer_ = 0;
  uint64_t timer_ns_ = 0;
  std::jthread thread_;
};

}  // namespace quorate::host
