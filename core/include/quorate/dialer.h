// Connections that a node opens to other members. The host makes them of sockets, the simulator of a virtual
// network; both give them to a transport plugin's client side.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "quorate/base/function.h"
#include "quorate/plugin/transport.h"

namespace quorate {

class Dialer {
 public:
  virtual ~Dialer() = default;

  // Connects to a member's peer URL ("http://10.0.0.1:2380") and gives `connected` the session (borrowed;
  // retain it to keep it) or the error, once, and never before this call has returned. `closed` runs once,
  // after the session's on_closed, if `connected` was given a session. `events` is borrowed until then, or
  // until `connected` was given an error. Errors: not_found where the other machine answered that nobody
  // listens there (a process that died, not a network that was cut); retryable and others where nothing
  // answered. [loop]
  using Connected = UniqueFunction<void(const plugin::Status&, plugin::ClientSession*)>;
  using Closed = UniqueFunction<void(const plugin::Status&)>;
  virtual void dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                    Connected connected, Closed closed) = 0;

  // A member may reach others that cannot reach it: its URL is wrong, or a gateway stands before it. It then
  // offers them connections, on which they call it as if they had dialled. [loop]

  // Connects to `url` and offers that connection as member `self`. `over` runs once, never before this call
  // has returned: ok when the other side has begun to call, an error when it did not, or was not reached.
  virtual void offer(const std::string& /*url*/, uint64_t /*self*/, Closed /*over*/) {}
  // Whether a connection is here that `member` has offered.
  virtual bool is_offered(uint64_t /*member*/) { return false; }
  // As dial(), on that connection. `url`: the member's, for who wants to know whom it speaks to.
  virtual void take(uint64_t /*member*/, const std::string& url, plugin::Lane lane,
                    plugin::DialEvents* events, Connected connected, Closed closed) {
    dial(url, lane, events, std::move(connected), std::move(closed));
  }
};

// Connections to the source of a standby. dial() takes a client URL, and its sessions speak gRPC.
class SourceDialer : public Dialer {
 public:
  // Gets /metrics of a client URL. `done` runs once, within a few seconds, and never before this call has
  // returned. [loop]
  using Fetched = UniqueFunction<void(const plugin::Status&, const std::string& page)>;
  virtual void fetch_metrics(const std::string& url, Fetched done) = 0;
  // For after the source has refused the password: the one that is configured now. Empty: none is known.
  // [loop]
  virtual std::string reread_password() { return {}; }
};

}  // namespace quorate
