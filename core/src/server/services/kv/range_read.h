// Serves a Range from this member's store.
//
// [loop]
#pragma once

#include "mvcc/store.h"
#include "server/rpc/call.h"

namespace quorate::server::kv {

// Reads the range and responds. A large result becomes a LongResponse. A small one for which the connection
// has no memory is dropped, and read again after the wait, so that a waiting call holds only its request.
// REQUIRES: the call has been routed here, and the query's interval points into the call's message.
void read_range(UnaryCall& call, const mvcc::RangeQuery& query);

}  // namespace quorate::server::kv
