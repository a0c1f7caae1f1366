// Decides when a put or a writing transaction may be proposed, and then proposes it. DeleteRange does not
// come here, because an operator must be able to free space in any state.
//
// A write passes these checks in order. Most writes pass all of them at once, without an allocation.
//
//   1. PrefixQuotas refuses it, or makes it wait for the writes in flight to its prefix. After that wait the
//      handler starts again, because the quotas and the data may have changed. An admitted write holds its
//      share of the quota until its outcome.
//   2. StorageQuota refuses it, unless it adds no data. No later wait repeats this check.
//   3. A rewrite is a write that stores large values again through ignore_value, so that a packet of tiny
//      requests could produce gigabytes. One that is too large is refused. Others wait for the one permit
//      for rewrites, and then for an engine that is far behind.
//   4. A large transaction that is no rewrite passes the LargeTxnGate.
//
// Requests::propose() then checks its size and routes it. There it may wait again, while Proposals is busy. A
// permit from step 3 or 4 is held until the write's outcome, even if the call has ended, since the entry
// takes its memory either way. A transaction's then passes on to its response. "The path of a put" in
// docs/architecture.md shows the whole path.
//
// [loop] Has no state, and borrows the context.
#pragma once

#include "api/messages.h"
#include "runtime/semaphore.h"
#include "server/rpc/call.h"
#include "server/rpc/large_txn_gate.h"
#include "server/state/entry.h"

namespace quorate::server {

class WriteAdmission {
 public:
  using Handler = void (*)(ServiceContext&, plugin::Ref<UnaryCall>);
  // Gets the outcome if the write has succeeded and its call is still open.
  using Respond = void (*)(UnaryCall&, Outcome&, Permit);

  explicit WriteAdmission(ServiceContext& context) : context_(context) {}

  // The call ends with an error, or reaches `restart` or `respond`. The request is needed only until this
  // returns. REQUIRES: the call is authorized, and the request is its valid, decoded message.
  void submit(plugin::Ref<UnaryCall> call, const api::PutRequest& request, Handler restart, Respond respond);
  void submit(plugin::Ref<UnaryCall> call, const api::TxnRequest& request, Handler restart, Respond respond);

 private:
  struct Write {
    plugin::Ref<UnaryCall> call;
    EntryKind kind;
    Respond respond;
  };

  // Returns false if the call has ended or is waiting.
  template <typename Request>
  bool pass_quotas(UnaryCall& call, const Request& request, Handler restart);
  void throttle_rewrite(Write write, uint64_t rewritten_bytes);
  void wait_for_engine(Write write, Permit permit);
  void pass_gate(Write write, LargeTxnGate::Pass pass);
  void propose(Write write, Permit permit);

  ServiceContext& context_;
};

}  // namespace quorate::server
