// The sending half of a call: its queued messages, and whether nghttp2 asks for them.
//
// A write never blocks, and only adds to the queue. nghttp2 takes from it as far as the peer's windows and
// the socket have room. So while the peer does not read, the body stays active and the queue grows. Once the
// queue is above half of the connection's send mark, core is owed an on_writable(), which it gets when the
// queue has fallen to that level again. A writer that does not wait for that runs into the connection's
// memory budget (call_state.h).
//
// The trailers follow the last queued byte, so a call that core has finished stays until the peer has read
// everything, has reset the stream, or has lost its connection. If nothing is queued, they leave at once,
// even through a closed window. Only those of a truncated response wait (ServerSession::end_truncated()).
//
// [loop] It calls neither nghttp2 nor core. The session does that.
#pragma once

#include <cstdint>

#include "common/assertion.h"
#include "send_queue.h"

namespace quorate::grpc {

class Outgoing : public SendQueue {
 public:
  // What nghttp2 knows about the body.
  //
  //   none     → active    the body is submitted, at the start or after a pause
  //   active   → deferred  nghttp2 asks, and nothing is queued
  //   deferred → active    core writes or finishes
  //   active   → pausing   nghttp2 takes the last queued byte of an unfinished response
  //   pausing  → none      that frame is sent
  //
  // A pause frees nghttp2's 160 bytes for a body, which a deferred one keeps. That matters for idle watches.
  enum class Body : uint8_t { kNone, kActive, kDeferred, kPausing };

  // Makes it as new for the next call, but keeps the queue's memory.
  void recycle() {
    clear();
    state_ = {};
  }

  // ---- The start and the end, which are independent: a call can be finished before it has started.
  // Whether the first HEADERS frame is submitted, or is about to be.
  bool has_started() const { return state_.has_started; }
  void start_with_body() {
    QUORATE_TRANSPORT_ASSERT(!has_started(), "a call starts once");
    state_.has_started = true;
    submit_body();
  }
  // For a response that is a single HEADERS frame.
  void start_without_body() { state_.has_started = true; }
  // Whether nothing will follow what is queued.
  bool is_finishing() const { return state_.is_finishing; }
  void finish() { state_.is_finishing = true; }

  // ---- The body
  Body body() const { return state_.body; }
  void submit_body() {
    QUORATE_TRANSPORT_ASSERT(has_started() && body() == Body::kNone, "a stream has one body, after its head");
    state_.body = Body::kActive;
  }
  // nghttp2 has asked for the body, and `next` is what it was answered.
  void on_body_read(Body next) {
    QUORATE_TRANSPORT_ASSERT(body() != Body::kNone && next != Body::kNone, "only a submitted body is read");
    state_.body = next;
  }
  // Returns whether the body was deferred. nghttp2 asks for it again only if the caller then resumes it.
  bool end_deferral() {
    if (body() != Body::kDeferred) return false;
    state_.body = Body::kActive;
    return true;
  }
  void on_paused() {
    QUORATE_TRANSPORT_ASSERT(body() == Body::kPausing, "a body pauses with its last frame");
    state_.body = Body::kNone;
  }

  // ---- Back-pressure. A `send_mark` of 0 turns it off.
  void on_written(uint64_t send_mark) {
    state_.expected_updates = 4;  // a client that reads quickly opens a window in several steps
    if (send_mark != 0 && bytes() > send_mark / 2) state_.owes_writable = true;
  }
  // Returns true once, when core may write again.
  bool take_writable(uint64_t send_mark) {
    if (!state_.owes_writable || bytes() > send_mark / 2) return false;
    state_.owes_writable = false;
    return true;
  }
  // Returns whether a WINDOW_UPDATE answers the last write. Others count towards the limit on floods.
  bool take_expected_update() {
    if (state_.expected_updates == 0) return false;
    --state_.expected_updates;
    return true;
  }

 private:
  struct State {
    Body body = Body::kNone;
    bool has_started = false;
    bool is_finishing = false;
    bool owes_writable = false;
    uint8_t expected_updates = 0;
  };
  State state_;
};

}  // namespace quorate::grpc
