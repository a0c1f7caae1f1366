// Decides when a session pings its peer, when it gives a silent peer up, and when the peer pings too often.
// It only keeps times and counts: the session sends the pings and closes the connection.
//
// Any byte from the peer counts as a response, because the response to a ping may stand behind a large
// message.
//
// [loop]
#pragma once

#include <cstdint>
#include <utility>

#include "common/assertion.h"
#include "quorate/plugin/transport.h"
#include "quorate/plugin/transport_support.h"

namespace quorate::transport {

class KeepAlive {
 public:
  enum class Action : uint8_t { kNone, kPing, kGiveUp };

  // ---- Whether the peer is alive. `may_ping` is false before the handshake, and for a client without calls.
  // The session has started, or has read something.
  void on_read(uint64_t now_ns) {
    quiet_since_ns_ = now_ns;
    give_up_ns_ = 0;
  }
  // When action() will next have something to do; 0: never.
  uint64_t next_ns(const plugin::TransportLimits& limits, bool may_ping) const {
    if (give_up_ns_ != 0) return give_up_ns_;
    return may_ping && limits.keepalive_interval_ns != 0 ? quiet_since_ns_ + limits.keepalive_interval_ns : 0;
  }
  Action action(const plugin::TransportLimits& limits, bool may_ping, uint64_t now_ns) const {
    const uint64_t due_ns = next_ns(limits, may_ping);
    if (due_ns == 0 || now_ns < due_ns) return Action::kNone;
    return give_up_ns_ != 0 ? Action::kGiveUp : Action::kPing;
  }
  // The session has obeyed kPing. Without a timeout, the next ping is an interval away.
  void on_ping_sent(const plugin::TransportLimits& limits, uint64_t now_ns) {
    QUORATE_TRANSPORT_ASSERT(give_up_ns_ == 0, "one ping at a time awaits its answer");
    quiet_since_ns_ = now_ns;
    if (limits.keepalive_timeout_ns != 0) give_up_ns_ = now_ns + limits.keepalive_timeout_ns;
  }

  // ---- Showing a peer that sends much that this side is alive
  plugin::SignOfLife& sign_of_life() { return sign_of_life_; }

  // ---- The peer's pings, by the rules of gRPC's servers
  // A ping within `min_interval_ns` of the last one is a strike. Returns false from the third strike on.
  bool allows_ping(uint64_t min_interval_ns, uint64_t now_ns) {
    constexpr uint32_t kMaxStrikes = 2;
    if (std::exchange(has_served_, false)) {
      strikes_ = 0;
    } else if (has_seen_ping_ && now_ns - last_ping_ns_ < min_interval_ns) {
      ++strikes_;
    }
    has_seen_ping_ = true;
    last_ping_ns_ = now_ns;
    return strikes_ <= kMaxStrikes;
  }
  // A response has left. That forgives all strikes, since a client may ping to estimate the bandwidth.
  void on_served() { has_served_ = true; }

 private:
  uint64_t quiet_since_ns_ = 0;
  uint64_t give_up_ns_ = 0;  // 0: no ping awaits its response
  plugin::SignOfLife sign_of_life_;
  uint64_t last_ping_ns_ = 0;
  uint32_t strikes_ = 0;
  bool has_seen_ping_ = false;
  bool has_served_ = false;
};

}  // namespace quorate::transport
