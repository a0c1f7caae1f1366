// Executes a transaction that only reads, from a view of the store and without the log.
//
// All its reads see the store at one revision, unless a range names its own. However many keys it compares,
// it handles only a slice of them in each iteration of the loop, so other requests run in between.
//
// Most transactions finish in their first slice, and wait for nothing. One that is large, or needs a second
// slice, must hold a permit of the LargeTxnGate. Thousands may want one at the same time, so a transaction
// that has to wait keeps only its request: the object is destroyed, and a new one starts from the beginning
// after the wait.
//
// [loop] It owns itself, through the callback that continues it.
#pragma once

#include <memory>
#include <optional>

#include "server/rpc/call.h"
#include "server/rpc/large_txn_gate.h"
#include "server/state/txn.h"
#include "wire/arena.h"

namespace quorate::server::kv {

class ReadTxn : public std::enable_shared_from_this<ReadTxn> {
 public:
  // Ends the call, now or later. REQUIRES: it has been routed here, and its request is valid and only reads.
  static void serve(UnaryCall& call);

  // Only for std::make_shared.
  ReadTxn(UnaryCall& call, LargeTxnGate::Pass pass);

 private:
  void start();
  LargeTxnGate gate() const;
  LargeTxnGate::Retry restart() const;
  void run_slice();
  void post_next_slice();
  void on_fetched(const mvcc::Fetched& fetched);

  const plugin::Ref<UnaryCall> call_;
  const uint64_t store_generation_;  // a snapshot that replaces the store ends the call
  const std::shared_ptr<mvcc::Apply> view_;
  wire::Arena arena_;
  api::TxnRequest request_;
  DecidingRecords compared_values_;
  TxnOutcome outcome_;
  std::optional<Execution> execution_;
  bool has_fetched_ = false;
  LargeTxnGate::Pass pass_;
};

}  // namespace quorate::server::kv
