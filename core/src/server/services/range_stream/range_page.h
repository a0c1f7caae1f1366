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
// only while the result is kept: dropping that cancels the internal call. The stream must outlive it.
[[nodiscard]] std::shared_ptr<void> read_range_page(Call& stream, const api::RangeRequest& request,
                                                    uint64_t max_bytes,
                                                    UniqueFunction<void(const RangePage&)> done);

}  // namespace quorate::server
