// One call as its session sees it; server_session.h and client_session.h add the Writer that core holds.
#pragma once

#include <cstdint>

#include "message_reader.h"
#include "quorate/plugin/transport.h"
#include "quorate/plugin/transport_support.h"
#include "send_queue.h"

namespace quorate::grpc {

class SessionCore;

// State shared by both sides. Lives as long as its stream or, when core has not yet asked for the last
// messages, longer; core's references keep only the memory. A client may keep 100,000 idle streams: what few
// calls need, or only for a moment, is allocated then.
struct Call {
  SessionCore* session =
      nullptr;           // null once the call has left its session: the Writer's methods do nothing then
  Call* next = nullptr;  // the session's list of calls
  Call* previous = nullptr;
  plugin::StreamReader* reader = nullptr;  // one reference; null after on_end
  int32_t stream_id = 0;                   // 0: the stream has closed already

  // Incoming.
  uint32_t admitted = 0;  // bytes of the large message that is being let in
  uint32_t withheld = 0;  // received, but its window is not opened again
  uint32_t window = 0;    // if it is another than the first one
  MessageReader in;
  uint64_t credit = 1;
  uint64_t began_ns = 0;
  bool waits_for_room = false;
  bool has_passed = false;     // it was admitted before larger ones that wait
  bool is_parked = false;      // a compressed message waits in the session's queue; later bytes are held
  bool headers_done = false;   // the first block is complete
  bool remote_closed = false;  // END_STREAM came
  bool half_close_told = false;
  bool silent = false;      // neither a message nor the request's end has come
  bool is_cut = false;      // a small message lacks its end, and counts as noise until that comes
  bool asked = false;       // its request is there: the end, or all messages that core takes
  bool in_work = false;     // as `asked`, and no sign of the answer, or not all of a long one
  bool may_wait = false;    // core is done with what has come: the answer may need a later call
  bool skips_body = false;  // after an early response the rest of the request is read and dropped
  bool discarding = false;  // what still arrives is of no use

  // Outgoing.
  bool started = false;    // HEADERS were submitted
  bool finishing = false;  // nothing follows what is queued
  bool deferred = false;   // nghttp2 waits for nghttp2_session_resume_data
  bool has_body = false;   // nghttp2 asks for the body, or is to be told of more as above
  bool body_pauses =
      false;                // what it was given last was all that there was: has_body ends when that has left
  bool above_mark = false;  // on_writable is owed when the queue falls
  uint8_t updates_due = 0;  // WINDOW_UPDATEs that are no noise: they answer what was written last

  bool ended = false;  // on_end was called, or there was never a reader
  bool in_deferred_list = false;
  bool wants_pump = false;
  bool wants_writable = false;
  bool shed = false;        // over the budget: it holds nothing, and waits for its stream to close
  bool wants_shed = false;  // its answer went over the budget: dropped already, told by the flush
  SendQueue out;
  uint64_t accounted = 0;  // bytes this call adds to the session's charge
  uint64_t unasked = 0;    // of them: what the peer has sent
  uint32_t request = 0;    // bytes of a large one, while core works on it

  // The body of the outgoing stream may end: adds the trailers on the server's side. True: END_STREAM follows
  // with them, not with the data.
  virtual bool submit_end_of_body() = 0;
  virtual void release_call() noexcept = 0;
  virtual bool only_reference() const noexcept = 0;

 protected:
  ~Call() = default;
  void reset_call();
};

template <typename Interface>
using SharedCall = plugin::SharedCall<Interface, Call>;

}  // namespace quorate::grpc
