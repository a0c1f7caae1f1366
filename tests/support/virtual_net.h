// A network on virtual time between transports' sessions: bytes, latency, and what networks do wrong. Every
// end lives on its own machine's Executor; all executors share one clock.
//
// A connection is what TCP is: bytes arrive in order or not at all. Where a direction is blocked they wait
// (and arrive when it is opened again, unless an end gave up meanwhile); a machine that is told of a reset
// closes at once. What is lost on the way is sent again, later: loss is delay.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "flow/flow_rules.h"
#include "quorate/dialer.h"
#include "quorate/plugin/transport.h"
#include "quorate/runtime.h"
#include "support/dice.h"

namespace quorate::flow {
class BufferPool;
}

namespace quorate::test {

class DelayedBridge;
class VirtualConnection;

class VirtualNet {
 public:
  explicit VirtualNet(uint64_t seed);
  ~VirtualNet();

  static constexpr flow::Limits kAmple{.connection_budget = 64u << 20, .total_budget = 1u << 30};
  struct Listener {
    std::string machine;
    Executor* executor = nullptr;
    plugin::CallHandler* handler = nullptr;
    std::vector<plugin::Transport*> transports;  // asked in this order
    plugin::ListenerRole role = plugin::ListenerRole::kPeer;
    plugin::TransportLimits limits;
    bool has_io_thread = false;     // calls reach the handler over the host's bridge
    flow::Limits buffers = kAmple;  // of the machine's clients
  };
  void listen(const std::string& url, Listener listener);
  void stop_listening(const std::string& url);

  struct Caller {
    std::string machine;
    Executor* executor = nullptr;
    plugin::Transport* transport = nullptr;
    plugin::TransportLimits limits;
    plugin::ListenerRole role = plugin::ListenerRole::kPeer;  // decides the sizes of its HTTP/2 windows
  };
  void dial(const Caller& from, const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
            Dialer::Connected connected, Dialer::Closed closed);

  // ---- What goes wrong. Directions: from one machine to another.
  uint64_t min_delay_ns = 100'000;
  uint64_t max_delay_ns = 300'000;
  struct Direction {
    bool blocked = false;
    uint64_t more_delay_ns = 0;          // up to twice that, on top
    uint32_t loss_ppm = 0;               // of the chunks: each comes 200 ms later, or 400, or ...
    uint32_t flip_ppm = 0;               // one bit of the chunk is another
    uint32_t cut_ppm = 0;                // the connection breaks in the middle of the chunk
    uint32_t split_ppm = 0;              // the chunk arrives in two pieces
    uint64_t bytes_per_second = 0;       // 0: any number
    uint64_t read_bytes_per_second = 0;  // of each connection, whose chunks queue behind each other
    // Larger chunks are lost, however often they are sent: what follows one on its connection waits for ever.
    uint64_t largest_chunk = UINT64_MAX;
  };
  // Stays where it is; call kick() after unblocking through it.
  Direction& direction(const std::string& from, const std::string& to) { return directions_[{from, to}]; }
  void block(const std::string& from, const std::string& to) { direction(from, to).blocked = true; }
  void unblock(const std::string& from, const std::string& to);
  void unblock_all();
  void kick();  // what waited for a direction that is open again
  // Both ends of every connection between the two see a reset.
  void reset(const std::string& a, const std::string& b);
  // The next chunk in that direction has one bit flipped.
  void flip_next(const std::string& from, const std::string& to) { flips_.insert({from, to}); }
  // The process on that machine ended: its listeners are gone and its connections closed. Its own sessions
  // are told, too, so that they let go of what they hold.
  void kill(const std::string& machine);
  // The same, and nobody else is told: the machine has no power. What is sent to it is lost; once it is up
  // again, connections to its earlier life are reset when they are used.
  void power_off(const std::string& machine);
  void power_on(const std::string& machine);

  // Given every chunk that arrives.
  std::function<void(const std::string& from, const std::string& to, plugin::ByteView)> on_carried;
  // Null: no client has connected to the process that runs there.
  const flow::BufferPool* client_buffers(const std::string& machine) const;
  uint64_t connections() const { return ends_.size() / 2; }
  uint64_t bytes_carried() const { return bytes_; }

 private:
  friend class VirtualConnection;
  flow::BufferPool* pool_of(const std::string& machine, bool of_clients, Executor* executor,
                            const flow::Limits& limits);
  uint64_t delay();
  uint64_t delay(const Direction& direction, uint64_t bytes);
  void connect(const Caller& from, const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
               Dialer::Connected connected, Dialer::Closed closed);
  std::vector<plugin::Ref<VirtualConnection>> all() const;
  void stop_listening_on(const std::string& machine);
  void end_process(const std::string& machine, bool tells_others);
  void send_reset(const std::string& from, plugin::Ref<VirtualConnection> to);

  Dice dice_;
  std::map<std::string, Listener> listeners_;
  std::map<std::string, std::string> homes_;  // of URLs: the last machine that listened there
  std::map<uint64_t, plugin::Ref<VirtualConnection>> ends_;
  std::map<std::pair<std::string, std::string>, Direction> directions_;
  std::set<std::pair<std::string, std::string>> flips_;
  std::map<std::pair<std::string, bool>, std::unique_ptr<flow::BufferPool>> pools_;
  std::map<std::string, std::unique_ptr<DelayedBridge>> bridges_;  // by machine
  std::set<std::string> off_;
  std::vector<std::pair<std::string, plugin::Ref<VirtualConnection>>> owed_resets_;
  uint64_t next_id_ = 1;
  uint64_t bytes_ = 0;
};

// One machine's way to dial.
class VirtualDialer final : public Dialer {
 public:
  VirtualDialer(VirtualNet* net, VirtualNet::Caller caller) : net_(net), caller_(std::move(caller)) {}
  void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events, Connected connected,
            Closed closed) override {
    net_->dial(caller_, url, lane, events, std::move(connected), std::move(closed));
  }

 private:
  VirtualNet* net_;
  VirtualNet::Caller caller_;
};

}  // namespace quorate::test
