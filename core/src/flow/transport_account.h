// What the owner of a socket reports to. It is an Account on the event loop, and a RemoteAccount on an I/O
// thread. No method calls back into a session.
#pragma once

#include "flow/flow_rules.h"
#include "quorate/plugin/transport_room.h"

namespace quorate::flow {

// The connection that an account belongs to.
class AccountOwner {
 public:
  virtual uint64_t open_calls() const = 0;
  // Must lead to TransportAccount::close().
  virtual void close_as_stalled(uint64_t charged) = 0;

 protected:
  ~AccountOwner() = default;
};

class TransportAccount : public plugin::Room {
 public:
  // As plugin::Connection::charge. A release of more than was charged is clamped.
  virtual bool charge(int64_t bytes) = 0;
  virtual void on_sent(uint64_t bytes) = 0;
  // So much is queued for a socket that is full. 0: it takes bytes again.
  virtual void on_blocked(uint64_t bytes) = 0;
  // The connection is about to close, so no response is worth producing.
  virtual void on_closing() = 0;
  // Takes everything out of the totals. Later calls do nothing, and the owner may go.
  virtual void close() = 0;

 protected:
  ~TransportAccount() = default;
};

// What the two sides of a connection on an I/O thread report to each other.
struct TransportReport {
  uint64_t charged = 0, open_calls = 0, blocked = 0, sent = 0;
};
struct CoreReport {
  uint64_t charged = 0, kept = 0, long_lived_calls = 0;
  bool has_waiters = false;
};

inline Terms terms_of(const plugin::TransportLimits& limits, bool is_client, uint64_t budget = 0) {
  return {is_client, budget, limits.max_receive_message, limits.max_concurrent_streams};
}

}  // namespace quorate::flow
