// Flow control for one call: it asks for memory, and makes the call wait for memory, the engine or a quota.
// ADR 37 has the rules; flow::Account applies them for the call's connection.
//
// A call has one main wait at a time, and a new one replaces it. Beside that, a large request may wait for
// Limits::kept_requests; see keep_request(). A wait keeps the call alive. Its callback runs in a later task,
// and never after the call has ended. The end cancels the waits, and releases all memory but the request's,
// which lasts until the call is destroyed. A call without a connection is an internal one, and never waits
// for memory to send or to plan.
//
// [loop] A CallFlow is a temporary view, which Call::flow() returns. Its state is in the call's CallExtras.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>

#include "api/errors.h"
#include "base/lazy.h"
#include "flow/retry_queue.h"
#include "flow/wait_stats.h"
#include "quorate/base/function.h"
#include "server/rpc/caller.h"
#include "telemetry/steps.h"

namespace quorate::flow {
class Account;
}

namespace quorate::server {

class Call;
struct CallExtras;

// A call's waits that have an error share one deadline of 6 s, after which the call ends with that error. The
// deadline is reset when may_send() succeeds. A wait without an error cancels the server's own time limit,
// so that only the client's deadline ends it.
struct WaitLimit {
  std::optional<api::RpcError> error;
};

// The error for a response that the connection's memory cannot hold.
api::RpcError response_does_not_fit(uint64_t bytes);

class CallFlow {
 public:
  class State {
   public:
    State();
    ~State();
    // The call has ended.
    void release();

   private:
    friend class CallFlow;
    struct Wait;
    std::unique_ptr<Wait> wait_;
    std::unique_ptr<Wait> request_wait_;  // for `request_`; it may run beside `wait_`
    uint64_t limit_ns_ = 0;  // when waits with a limit end; 0: none since the call could last send
    flow::Reservation charged_, plan_;
    flow::Reservation request_;  // outlasts the end, as the request does
  };

  CallFlow(Call& call, Lazy<CallExtras>& extras) : call_(call), extras_(extras) {}

  // ---- Responses
  // Returns whether a response may be produced now. If not, use wait_to_send(), and ask again with its grant.
  bool may_send(flow::Demand demand, const flow::Grant& grant = {});
  // The same, but it ignores other responses that are waiting. It serves to choose between sizes.
  bool would_allow(uint64_t bytes, const flow::Grant& grant = {}) const;
  // A response that can never fit ends the call. REQUIRES: may_send() or would_allow() has just refused.
  void wait_to_send(flow::Demand demand, WaitLimit limit, UniqueFunction<void(flow::Grant)> then,
                    flow::Place place = flow::Place::kBack);
  // How much a long response should wait for at a time. It grows with what the client has read.
  uint64_t bytes_to_wait_for(uint64_t min_bytes) const;
  // Whether the client has taken more than its socket can buffer, which proves that it reads.
  bool is_proven_reader() const;
  // Whether the client should read before it is sent more. If so, Call::on_writable() follows when it has.
  bool has_much_queued() const;

  // ---- Memory that lasts until the call ends
  // Reserves memory for the outline of a response, unless the call has that already.
  bool try_plan(uint64_t bytes);
  // REQUIRES: try_plan() has just refused.
  void wait_for_plan(uint64_t bytes, WaitLimit limit, Task then);
  // Counts memory that the transport does not know of. It never waits, and is never refused.
  void charge(uint64_t bytes);
  // For a call whose duration clients decide from now on. A large request then moves from the transport's
  // budget to Limits::kept_requests, so that it does not block other uploads. If this returns false, `then`
  // follows, or the call ends after 6 s.
  bool keep_request(Task then);

  // ---- The engine and quotas
  // Runs `again` when the queue is woken. `otherwise` is the error of the WaitLimit.
  void retry(flow::RetryQueue& queue, flow::WaitReason reason, api::RpcError otherwise, Task again);

 private:
  State& state();
  flow::Account* account() const;
  flow::Waiter& begin_wait(telemetry::Step step, flow::WaitReason reason, flow::Demand demand,
                           WaitLimit limit, UniqueFunction<void(flow::Reservation)> then);
  bool try_keep_request();
  void wait_to_keep_request(Task then);
  void on_request_kept(flow::Reservation memory);

  Call& call_;
  Lazy<CallExtras>& extras_;
};

// What most calls do not need. Every watch is a call and there may be millions, so this is allocated on first
// use.
struct CallExtras {
  CallFlow::State flow;
  Caller caller{Caller::Origin::kClient};               // of a call that is not an anonymous client's
  std::unique_ptr<std::deque<plugin::Buffer>> backlog;  // of a StreamCall; null if it is empty
};

}  // namespace quorate::server
