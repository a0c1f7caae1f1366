// Reads one page of a stream by an internal Range call, which the leader serves if this member cannot.
//
// [loop]
#pragma once

#include "api/messages.h"
#include "mvcc/store.h"
#include "server/rpc/call.h"

namespace quorate::server {

struct RangePage {
  api::RpcError error;
  bool is_too_large = false;
  mvcc::RangeResult result;  // unless one of those says otherwise; it has no cursor
};

// The page is authorized as the stream's caller. A client does not retry a stream, so this retries an
// unavailable leader until the request timeout. `max_bytes` 0: no limit. `done` runs in a later task, and
// only while the stream is open.
void read_range_page(plugin::Ref<Call> stream, const api::RangeRequest& request, uint64_t max_bytes,
                     UniqueFunction<void(const RangePage&)> done);

}  // namespace quorate::server
