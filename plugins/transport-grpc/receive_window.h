// Decides how much of its messages the peer may send before core asks for them.
//
// Each call may send its first window unasked. A message that is larger is admitted only while the admitted
// ones stay within 8 MiB, or if it is alone. The others wait in the order of their arrival, and so their
// bytes stay at the client, however many calls it makes.
//
// A message of at most half the size of the first waiting one may pass, up to 1 MiB in all. Those count
// separately, so they do not delay the waiting ones.
//
// When many first windows have piled up, new calls get a smaller one.
//
// [loop] It only decides, and the session opens the windows. Calls are borrowed until leave(). `Call` has the
// fields `admitted`, `has_passed` and `waits_for_room`, which only this changes until then, and a
// MessageReader `in`.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <utility>

#include "common/assertion.h"

namespace quorate::grpc {

// The most bytes of large messages that one connection has on their way at a time, unless there is only one.
// It also limits decompression.
inline constexpr uint64_t kMaxLargeMessageBytes = 8u << 20;

template <typename Call>
class ReceiveWindow {
 public:
  enum class Admission : uint8_t {
    kNotNeeded,  // the message is small, its length is not known yet, or it was admitted before
    kAdmitted,   // the session must open the call's window for all of it
    kWaiting,    // leave() of another call will admit it
  };

  explicit ReceiveWindow(uint32_t first_window) : first_window_(first_window) {}

  // A part of the call's message has arrived.
  Admission admit(Call& call) {
    if (call.admitted != 0 || !call.in.knows_length() || call.in.announced() <= first_window_)
      return Admission::kNotNeeded;
    if (call.waits_for_room) return Admission::kWaiting;
    if (waiting_.empty() ? try_admit(call) : try_pass(call)) return Admission::kAdmitted;
    call.waits_for_room = true;
    waiting_.push_back(&call);
    return Admission::kWaiting;
  }

  // The call's message is done with, or will never be complete. `on_admitted` gets each call that fits now.
  template <typename OnAdmitted>
  void leave(Call& call, const OnAdmitted& on_admitted) {
    if (call.admitted == 0 && !call.waits_for_room) return;
    if (std::exchange(call.waits_for_room, false)) std::erase(waiting_, &call);
    uint32_t& sum = std::exchange(call.has_passed, false) ? passed_bytes_ : admitted_bytes_;
    QUORATE_TRANSPORT_ASSERT(call.admitted <= sum, "the sum includes each admitted message");
    sum -= std::exchange(call.admitted, 0);
    while (!waiting_.empty() && try_admit(*waiting_.front())) {
      Call* const next = waiting_.front();
      waiting_.pop_front();
      next->waits_for_room = false;
      on_admitted(next);
    }
  }

  uint32_t first_window() const { return first_window_; }
  // Adapts the first window to the bytes that are held unasked. Returns whether the peer must be notified of
  // a change.
  bool adapt_first_window(uint64_t unasked_bytes, uint32_t usual_window) {
    constexpr uint64_t kMuchUnasked = 4u << 20;
    constexpr uint32_t kSmallWindow = 1024;
    uint32_t window = first_window_;
    if (unasked_bytes > std::max<uint64_t>(kMuchUnasked, 2 * usual_window))
      window = std::min(kSmallWindow, usual_window);
    if (unasked_bytes < kMuchUnasked / 2 && waiting_.empty()) window = usual_window;
    return std::exchange(first_window_, window) != window;
  }

 private:
  bool try_admit(Call& call) {
    const uint64_t bytes = call.in.announced();
    if (admitted_bytes_ != 0 && admitted_bytes_ + bytes > kMaxLargeMessageBytes) return false;
    call.admitted = static_cast<uint32_t>(bytes);
    admitted_bytes_ += call.admitted;
    return true;
  }
  bool try_pass(Call& call) {
    constexpr uint64_t kMaxPassedBytes = 1u << 20;
    const uint64_t bytes = call.in.announced();
    if (2 * bytes > waiting_.front()->in.announced() || passed_bytes_ + bytes > kMaxPassedBytes) return false;
    call.admitted = static_cast<uint32_t>(bytes);
    call.has_passed = true;
    passed_bytes_ += call.admitted;
    return true;
  }

  std::deque<Call*> waiting_;
  uint32_t admitted_bytes_ = 0, passed_bytes_ = 0;
  uint32_t first_window_;  // as the peer was notified last
};

}  // namespace quorate::grpc
