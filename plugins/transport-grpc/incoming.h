// The receiving half of a call: its bytes, the credit that core has given for messages, and its end.
//
// A message is delivered only against credit. Without credit, its bytes are held as they came, and their part
// of the stream's window stays closed, so the peer has to wait. The peer's end of the stream is reported to
// core after all messages before it.
//
//   open ── END_STREAM arrives ──▶ end received ── nothing is held, and core is told ──▶ end reported
//
// In any of these states, the call may begin to discard its input, and then does so until it is gone.
//
// [loop] It calls neither nghttp2 nor core. The session does that.
#pragma once

#include <cstdint>
#include <utility>

#include "common/assertion.h"
#include "message_reader.h"

namespace quorate::grpc {

class Incoming : public MessageReader {
 public:
  // Makes it as new, for the next call.
  void recycle() { *this = Incoming(); }

  // ---- Headers and the end
  bool has_headers() const { return has_headers_; }
  void on_headers() { has_headers_ = true; }
  bool has_end() const { return end_ != End::kOpen; }
  // Returns false if the end had arrived before.
  bool on_end() {
    if (has_end()) return false;
    end_ = End::kReceived;
    return true;
  }
  // Returns true once, when the end is the next thing that core has to learn.
  bool take_end() {
    if (end_ != End::kReceived || must_hold()) return false;
    end_ = End::kReported;
    return true;
  }

  // ---- Messages
  bool has_credit() const { return credit_ != 0; }
  void add_credit(uint64_t messages) {
    credit_ = messages > UINT64_MAX - credit_ ? UINT64_MAX : credit_ + messages;
  }
  void use_credit() {
    QUORATE_TRANSPORT_ASSERT(has_credit(), "core gets only the messages that it has asked for");
    --credit_;
  }
  bool may_deliver() const { return has_credit() && !is_discarding_ && !is_parked_; }
  // Whether new bytes must wait behind earlier ones.
  bool must_hold() const { return held() != 0 || is_parked_; }

  // A parked call is in the session's queue of large compressed messages, which wait for memory.
  bool is_parked() const { return is_parked_; }
  void set_parked(bool is_parked) {
    QUORATE_TRANSPORT_ASSERT(is_parked != is_parked_, "a call is in that queue at most once");
    is_parked_ = is_parked;
  }

  // A small message that lacks its end counts towards the limit on floods, until the rest arrives. Both
  // return whether the current message had been counted before.
  bool mark_incomplete() { return std::exchange(is_incomplete_, true); }
  bool mark_complete() { return std::exchange(is_incomplete_, false); }

  // ---- Input that is of no use any more
  bool is_discarding() const { return is_discarding_; }
  void discard() { is_discarding_ = true; }
  // Whether the rest of the request is read and dropped after an early response. If not, the stream is reset.
  bool is_read_to_end() const { return is_read_to_end_; }
  void read_to_end() { is_read_to_end_ = true; }

 private:
  enum class End : uint8_t { kOpen, kReceived, kReported };

  End end_ = End::kOpen;
  bool has_headers_ = false;
  bool is_discarding_ = false;
  bool is_parked_ = false;
  bool is_incomplete_ = false;
  bool is_read_to_end_ = false;
  uint64_t credit_ = 1;
};

}  // namespace quorate::grpc
