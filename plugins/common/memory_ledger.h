// Counts the memory that a session holds for its peer, and how much of it the connection has been charged.
//
// The total is the sum of all calls' bytes, plus the raw bytes that belong to no call yet. A session charges
// in batches, since each charge is a call into the host. The ledger never drops anything: what happens over
// the budget is the session's decision.
//
// [loop] `Call` has a MemorySlot `memory_slot`.
#pragma once

#include <cstdint>
#include <utility>

#include "common/assertion.h"
#include "quorate/plugin/transport.h"

namespace quorate::transport {

// A call's part of the ledger. It is empty while no session has the call.
class MemorySlot {
 public:
  uint64_t bytes() const { return bytes_; }
  uint64_t unasked() const { return unasked_; }

 private:
  template <typename Call>
  friend class MemoryLedger;
  uint64_t bytes_ = 0, unasked_ = 0;
};

template <typename Call>
class MemoryLedger {
 public:
  // ---- Counting
  // The call holds `bytes` now. Of those, `unasked` have come from the peer and are not with core yet.
  void set(Call& call, uint64_t bytes, uint64_t unasked) {
    MemorySlot& slot = call.memory_slot;
    QUORATE_TRANSPORT_ASSERT(unasked <= bytes && slot.bytes_ <= total_,
                             "a part is not larger than its whole");
    if (bytes > slot.bytes_) last_grown_ = &call;
    total_ += bytes - std::exchange(slot.bytes_, bytes);
    unasked_ += unasked - std::exchange(slot.unasked_, unasked);
  }
  // The call leaves the session.
  void remove(Call& call) {
    set(call, 0, 0);
    if (last_grown_ == &call) last_grown_ = nullptr;
  }
  // The peer's bytes that are kept as they came. They count as unasked.
  void set_raw(uint64_t bytes) {
    total_ += bytes - raw_;
    unasked_ += bytes - raw_;
    raw_ = bytes;
  }

  uint64_t total() const { return total_; }
  uint64_t unasked() const { return unasked_; }
  uint64_t raw() const { return raw_; }
  // The call that has probably taken the connection over its budget; may be null.
  Call* last_grown() const { return last_grown_; }
  void forget_last_grown() { last_grown_ = nullptr; }

  // ---- Charging
  // What the next charge would add. It is negative if memory has been freed.
  int64_t uncharged() const { return static_cast<int64_t>(total_ - charged_); }
  // Returns whether the connection is within its budget. The bytes are charged either way.
  bool charge(plugin::Connection& connection) {
    const int64_t change = uncharged();
    charged_ = total_;
    return connection.charge(change);
  }
  // Charges only if the connection stays within its budget.
  void try_charge(plugin::Connection& connection) {
    const int64_t change = uncharged();
    if (connection.charge(change)) {
      charged_ = total_;
    } else {
      connection.charge(-change);
    }
  }

 private:
  uint64_t total_ = 0;
  uint64_t charged_ = 0;
  uint64_t unasked_ = 0;
  uint64_t raw_ = 0;
  Call* last_grown_ = nullptr;
};

}  // namespace quorate::transport
