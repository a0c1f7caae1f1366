// Decides how much of its messages the peer may send before core asks for them.
//
// Each call may send its first window unasked. A message that is larger is admitted only while the admitted
// ones stay within 8 MiB, or if it is alone. The others wait in the order of their arrival, and so their
// bytes stay at the client, however many calls it makes.
//
// Two kinds of message pass the waiting ones: one that still fits into the 8 MiB, unless the first waiting
// one is larger than that, and one of at most half the size of the first waiting one, up to 1 MiB in all.
// They count separately, so they do not delay the waiting ones.
//
// When many first windows have piled up, new calls get a smaller one.
//
// [loop] It only decides, and the session opens the windows. Calls are borrowed until leave(). `Call` has a
// WindowSlot `window_slot` and a MessageReader `in`.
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

// Where a call's large message stands.
class WindowSlot {
 public:
  bool is_waiting() const { return state_ == State::kWaiting; }
  uint32_t admitted_bytes() const { return bytes_; }

 private:
  template <typename Call>
  friend class ReceiveWindow;
  enum class State : uint8_t { kNone, kWaiting, kAdmitted, kPassed };
  uint32_t bytes_ = 0;
  State state_ = State::kNone;
};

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
    if (call.window_slot.bytes_ != 0 || !call.in.knows_length() || call.in.announced() <= first_window_)
      return Admission::kNotNeeded;
    if (call.window_slot.is_waiting()) return Admission::kWaiting;
    if (waiting_.empty() ? try_admit(call) : try_pass(call)) return Admission::kAdmitted;
    call.window_slot.state_ = State::kWaiting;
    waiting_.push_back(&call);
    return Admission::kWaiting;
  }

  // The call's message is done with, or will never be complete. `on_admitted` gets each call that fits now.
  template <typename OnAdmitted>
  void leave(Call& call, const OnAdmitted& on_admitted) {
    if (call.window_slot.state_ == State::kNone) return;
    const WindowSlot slot = std::exchange(call.window_slot, {});
    if (slot.is_waiting()) std::erase(waiting_, &call);
    uint32_t& sum = slot.state_ == State::kPassed ? passed_bytes_ : admitted_bytes_;
    QUORATE_TRANSPORT_ASSERT(slot.bytes_ <= sum, "the sum includes each admitted message");
    sum -= slot.bytes_;
    while (!waiting_.empty() && try_admit(*waiting_.front())) {
      Call* const next = waiting_.front();
      waiting_.pop_front();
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
  using State = WindowSlot::State;

  bool try_admit(Call& call) {
    const uint64_t bytes = call.in.announced();
    if (admitted_bytes_ != 0 && admitted_bytes_ + bytes > kMaxLargeMessageBytes) return false;
    call.window_slot.state_ = State::kAdmitted;
    call.window_slot.bytes_ = static_cast<uint32_t>(bytes);
    admitted_bytes_ += call.window_slot.bytes_;
    return true;
  }
  bool try_pass(Call& call) {
    constexpr uint64_t kMaxPassedBytes = 1u << 20;
    const uint64_t bytes = call.in.announced();
    const uint64_t first = waiting_.front()->in.announced();
    const bool fits =
        first <= kMaxLargeMessageBytes && admitted_bytes_ + bytes + passed_bytes_ <= kMaxLargeMessageBytes;
    const bool is_small = 2 * bytes <= first && passed_bytes_ + bytes <= kMaxPassedBytes;
    if (!fits && !is_small) return false;
    call.window_slot.state_ = State::kPassed;
    call.window_slot.bytes_ = static_cast<uint32_t>(bytes);
    passed_bytes_ += call.window_slot.bytes_;
    return true;
  }

  std::deque<Call*> waiting_;
  uint32_t admitted_bytes_ = 0, passed_bytes_ = 0;
  uint32_t first_window_;  // as the peer was notified last
};

}  // namespace quorate::grpc
