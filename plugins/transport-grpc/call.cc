#include "call.h"

namespace quorate::grpc {

void Call::reset_call() {
  stream_id = 0;
  in.reset();
  out.clear();
  credit = 1;
  admitted = withheld = window = updates_due = 0;
  waits_for_room = skips_body = is_parked = false;
  headers_done = remote_closed = half_close_told = silent = asked = in_work = may_wait = discarding = false;
  started = finishing = deferred = has_body = body_pauses = above_mark = false;
  ended = in_deferred_list = wants_pump = wants_writable = wants_shed = shed = is_cut = false;
  accounted = unasked = 0;
}

}  // namespace quorate::grpc
