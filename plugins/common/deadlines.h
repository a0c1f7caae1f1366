// A session's deadlines, on the one timer that its connection has.
//
// The timer only ever moves earlier. A deadline that is cleared or postponed costs nothing, and is noticed
// when the timer fires. That matters for the keep-alive, which moves with every read.
//
// [loop] `Kind` is an enum that ends in kCount. Times are those of Connection::now_ns().
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "common/assertion.h"
#include "quorate/plugin/transport.h"

namespace quorate::transport {

template <typename Kind>
class Deadlines {
 public:
  // Takes effect with the next arm().
  void set(Kind kind, uint64_t at_ns) { at_ns_[index(kind)] = at_ns; }
  void clear(Kind kind) { set(kind, 0); }
  // Returns 0 if it is not set.
  uint64_t get(Kind kind) const { return at_ns_[index(kind)]; }
  bool is_set(Kind kind) const { return get(kind) != 0; }
  bool is_due(Kind kind, uint64_t now_ns) const { return is_set(kind) && get(kind) <= now_ns; }
  // Returns whether it was due, and so has been cleared.
  bool clear_if_due(Kind kind, uint64_t now_ns) {
    if (!is_due(kind, now_ns)) return false;
    clear(kind);
    return true;
  }

  // Arms the timer for the earliest deadline, unless it fires by then anyway. `other_ns` is one more, or 0.
  void arm(plugin::Connection& connection, uint64_t other_ns) {
    uint64_t earliest_ns = other_ns;
    for (const uint64_t at_ns : at_ns_) {
      if (is_before(at_ns, earliest_ns)) earliest_ns = at_ns;
    }
    if (!is_before(earliest_ns, armed_ns_)) return;
    armed_ns_ = earliest_ns;
    connection.arm(armed_ns_);
  }
  // The timer has fired, and must be armed again.
  void on_fired() { armed_ns_ = 0; }

 private:
  static constexpr size_t kCount = static_cast<size_t>(Kind::kCount);
  static size_t index(Kind kind) {
    QUORATE_TRANSPORT_ASSERT(kind != Kind::kCount, "kCount is no deadline");
    return static_cast<size_t>(kind);
  }
  // 0 stands for never.
  static bool is_before(uint64_t a_ns, uint64_t b_ns) { return a_ns != 0 && (b_ns == 0 || a_ns < b_ns); }

  std::array<uint64_t, kCount> at_ns_{};
  uint64_t armed_ns_ = 0;
};

}  // namespace quorate::transport
