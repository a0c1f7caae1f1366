// Counts a session's calls by their phase. The server's side uses the counts to decide how many more calls of
// the connection may begin (fair_share.h), and how much of its input to read.
//
// A call is silent until its first message or the end of its request. It is asked once its request is there,
// until core asks for another message. An asked call is also in work, until its response begins, the last
// piece of a long message is queued, or core releases its slot.
//
// [loop] `Call` has a CountSlot `count_slot`.
#pragma once

#include <cstdint>
#include <utility>

#include "common/assertion.h"

namespace quorate::grpc {

// A call's part of the counts.
class CountSlot {
 public:
  uint32_t request_bytes() const { return request_bytes_; }
  bool is_released() const { return is_released_; }

 private:
  template <typename Call>
  friend class CallCounts;
  uint32_t request_bytes_ = 0;
  bool is_silent_ = false, is_asked_ = false, is_in_work_ = false, is_released_ = false;
};

template <typename Call>
class CallCounts {
 public:
  void set_silent(Call& call, bool is_silent) { update(silent_, call.count_slot.is_silent_, is_silent); }
  void set_asked(Call& call, bool is_asked) { update(asked_, call.count_slot.is_asked_, is_asked); }
  void set_in_work(Call& call, bool is_in_work) { update(in_work_, call.count_slot.is_in_work_, is_in_work); }
  // Core is done with what has come, and the response may need a later call.
  void release(Call& call) {
    call.count_slot.is_released_ = true;
    set_in_work(call, false);
  }
  // Core works on a large message of that size, and needs nothing more of the peer to be done with it.
  void set_request_bytes(Call& call, uint32_t bytes) {
    update(request_bytes_, call.count_slot.request_bytes_, bytes);
  }

  uint64_t silent() const { return silent_; }
  uint64_t asked() const { return asked_; }
  uint64_t in_work() const { return in_work_; }
  uint64_t request_bytes() const { return request_bytes_; }

 private:
  template <typename Sum, typename T>
  static void update(Sum& sum, T& of_call, T value) {
    QUORATE_TRANSPORT_ASSERT(of_call <= sum, "the sum includes each call");
    sum = sum - std::exchange(of_call, value) + value;
  }

  // HTTP/2 has fewer than 2^31 streams.
  uint32_t silent_ = 0;
  uint32_t asked_ = 0;
  uint32_t in_work_ = 0;
  uint64_t request_bytes_ = 0;
};

}  // namespace quorate::grpc
