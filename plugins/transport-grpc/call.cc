#include "call.h"

namespace quorate::grpc {

void Call::reset_call() {
  stream_id = 0;
  in.recycle();
  out.recycle();
  withheld = window = 0;
  state = {};
  count_slot = {};
}

}  // namespace quorate::grpc
