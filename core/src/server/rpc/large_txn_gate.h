// Limits the transactions that may have a large response. Each of those builds an outline of its response,
// which takes many times the bytes of its request, and must keep it until the client has read all. Without
// the gate, a client that sends thousands of them and reads nothing would exhaust the member's memory.
//
// A transaction passes once it has three things, which it gets in this order and holds for different times:
//
//   A permit         bounds how many run at once.               It lasts until the response begins.
//   Plan memory      pays for the outline.                      It lasts until the call ends.
//   Memory to send   shows that the client reads its responses. A read's grant lasts until it has executed.
//
// A transaction never holds its permit while it waits for memory, so a client that does not read cannot hold
// up other clients.
//
// [loop] A gate has no state: it is a policy over a semaphore of Limits and the memory of the call's
// connection.
#pragma once

#include "api/messages.h"
#include "runtime/semaphore.h"
#include "server/rpc/call.h"

namespace quorate::server {

class Limits;

class LargeTxnGate {
 public:
  // What a transaction has been given so far. The call itself holds the plan memory.
  struct Pass {
    Permit permit;
    flow::Grant grant;
  };
  // Runs after a wait, in a later iteration of the loop, unless the call has ended or the node is gone.
  using Retry = UniqueFunction<void(Pass)>;

  // Whether the transaction must pass a gate: a branch of it has many operations that return records.
  static bool is_large(const api::TxnRequest& request);

  // A read waits for memory as long as its client does, until there is enough for its first records.
  static LargeTxnGate for_reads(const Limits& limits);
  // A write waits for memory for at most 6 s. It reserves plan memory, but no memory to send, and so keeps no
  // grant while it is in the log.
  static LargeTxnGate for_writes(const Limits& limits);

  // Returns true if the call has all three now. Otherwise it waits for the first one that it lacks, and
  // `retry` gets the pass with which to call this again.
  bool enter(UnaryCall& call, Pass& pass, Retry retry) const;

  // ---- For a read that is not large but takes long, and so needs only the permit
  // Returns whether the pass has a permit now.
  bool try_acquire_permit(Pass& pass) const;
  // Takes the pass's grant along to `retry`.
  void wait_for_permit(UnaryCall& call, Pass& pass, Retry retry) const;

 private:
  struct Policy {
    uint64_t send_bytes;
    bool has_time_limit;
    bool keeps_grant;
  };
  LargeTxnGate(Semaphore& permits, Policy policy) : permits_(permits), policy_(policy) {}
  WaitLimit wait_limit() const;

  Semaphore& permits_;
  const Policy policy_;
};

}  // namespace quorate::server
