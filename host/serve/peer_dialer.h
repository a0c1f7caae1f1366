// How a node reaches the other members: sockets, and the transport that [peer] in plugins.toml names.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "libs/io/net/net.h"
#include "quorate/dialer.h"

namespace quorate::host {

// What holds for the connections between members, whichever side made them.
struct PeerLimits {
  plugin::TransportLimits transport;
  uint64_t budget = 0;           // bytes of one connection, both ways
  uint64_t dial_timeout_ns = 0;  // for a name, the connecting and the transport's handshake together
};

// `silence_ns`: how long a member may say nothing before its connection is given up. `election_ns`: the
// election timeout, from which the patience of a dial follows as in etcd.
PeerLimits peer_limits(uint64_t silence_ns, uint64_t election_ns);

// The URLs and lanes whose latest connection ended when the handshake's time was up. The next one gets more.
using SlowHandshakes = std::set<std::pair<std::string, plugin::Lane>>;

class PeerDialer final : public Dialer {
 public:
  // All borrowed; the transport outlives `net`. `name`: the transport's, for errors.
  PeerDialer(Executor* executor, plugin::Transport* transport, const PeerLimits& limits,
             std::string name = "")
      : executor_(executor), transport_(transport), limits_(limits), name_(std::move(name)) {}

  // The node is made before the Net that gives it calls, so it gets its dialer first. Null: no more dials.
  void use(Net* net) { net_ = net; }
  // For https and unixs URLs. Borrowed; without one they cannot be dialled.
  void secure_with(plugin::Channel* channel) { channel_ = channel; }
  // For a dialer that lives for only one dial.
  void remember_in(std::shared_ptr<SlowHandshakes> slow) { slow_ = std::move(slow); }
  // See DialOptions::source.
  void dial_from(const SocketAddress& source) { source_ = source; }
  // The other members' certificates must be valid for this domain, in place of the hosts in their URLs.
  void expect_name(std::string domain) {
    if (domain.ends_with('.')) domain.pop_back();
    server_name_ = std::move(domain);
  }

  void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events, Connected connected,
            Closed closed) override;
  void offer(const std::string& url, uint64_t self, Closed over) override;
  bool is_offered(uint64_t member) override;
  void take(uint64_t member, const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
            Connected connected, Closed closed) override;

 private:
  plugin::Status options_for(const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                             DialOptions* out) const;
  Executor* const executor_;
  plugin::Transport* const transport_;
  const PeerLimits limits_;
  const std::string name_;
  Net* net_ = nullptr;
  plugin::Channel* channel_ = nullptr;
  std::shared_ptr<SlowHandshakes> slow_ = std::make_shared<SlowHandshakes>();
  SocketAddress source_;
  std::string server_name_;  // empty: that of each URL
};

}  // namespace quorate::host
