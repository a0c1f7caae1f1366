// One call as its session sees it; server_session.h and client_session.h add the Writer that core holds.
#pragma once

#include <cstdint>

#include "call_counts.h"
#include "call_state.h"
#include "common/deferred_calls.h"
#include "common/memory_ledger.h"
#include "incoming.h"
#include "outgoing.h"
#include "quorate/plugin/transport.h"
#include "quorate/plugin/transport_support.h"
#include "receive_window.h"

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
  uint64_t began_ns = 0;

  Incoming in;
  Outgoing out;

  transport::MemorySlot memory_slot;
  CountSlot count_slot;
  WindowSlot window_slot;
  uint32_t withheld = 0;  // received, but its window is not opened again
  uint32_t window = 0;    // if it is another than the first one
  int32_t stream_id = 0;  // 0: the stream has closed already
  CallState state;
  transport::DeferredSlot deferred_slot;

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
