// Responds to a KV call whose operations have run. A small response is encoded at once, as soon as its
// records have been fetched. One that is large, or for which the connection has no memory now, becomes a
// LongResponse.
//
// respond_put and respond_txn are what a handler gives WriteAdmission as its Respond. Their permit is the one
// that the write was admitted with, and is empty for most writes.
//
// [loop]
#pragma once

#include "runtime/semaphore.h"
#include "server/rpc/call.h"
#include "server/state/applier.h"

namespace quorate::server::kv {

void respond_put(UnaryCall& call, Outcome& outcome, Permit permit);
void respond_txn(UnaryCall& call, Outcome& outcome, Permit permit);
void respond_delete(UnaryCall& call, Outcome& outcome);
// With `is_physical`, the response waits until the engine has removed the compacted records.
void respond_compaction(UnaryCall& call, const Outcome& outcome, bool is_physical);

// For a transaction that was applied or only read. A long response holds `permit` until it sends its first
// records or has to wait.
void send_txn_response(UnaryCall& call, TxnOutcome outcome, Permit permit);

}  // namespace quorate::server::kv
