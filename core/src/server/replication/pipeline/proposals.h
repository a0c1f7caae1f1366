// Gets this member's writes into the leader's log at most once, and keeps their waiters until they are
// applied.
//
// The writes of one loop iteration form a batch, which a follower forwards. A write that has surely had no
// effect is proposed again until its timeout. One that may have had an effect is only forwarded again to the
// same leader, which recognizes its number (ForwardedProposals).
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "flow/retry_queue.h"
#include "runtime/scope.h"
#include "server/replication/leader_client.h"
#include "server/replication/member_health.h"
#include "server/replication/scheduler.h"
#include "server/replication/waiters.h"

namespace quorate::server {

api::RpcError directory_is_gone();

class Proposals {
 public:
  struct Parts {
    Scheduler& scheduler;
    raft::RaftCore& raft;
    const MemberHealth& health;
    LeaderClient& leader;
    uint64_t max_queued_bytes;
    uint64_t timeout_ns;
    uint64_t first_request;  // see Waiters
    // Checks the caller that an entry names against the current users and roles.
    std::function<MaybeError(const plugin::Buffer& entry)> authorize;
  };
  // How far this member is with applying.
  struct ApplyProgress {
    Index applied;
    bool has_unapplied_auth_change = false;
    bool has_more_responses = false;  // it has yielded between two groups of responses
  };
  explicit Proposals(Parts parts);
  Proposals(const Proposals&) = delete;
  Proposals& operator=(const Proposals&) = delete;

  // An error means that nothing was queued. Otherwise `waiter` gets the outcome once, later. `as_leader`: the
  // entry is valid only in this member's current leadership. For the other parameters, see Pending.
  MaybeError propose(plugin::Buffer entry, Waiter waiter, bool as_leader = false, const Uses& uses = {},
                     bool awaits_late_outcome = false);
  // A membership change that this member has checked as the leader.
  raft::Proposed propose_change(const raft::ConfChange& change, Waiter waiter);
  // Why propose() would fail now.
  MaybeError refusal() const;
  // Calls that wait until this member is no longer too busy. Whoever may have changed that wakes them.
  flow::RetryQueue& postponed() { return *postponed_; }
  // Those without an outcome.
  size_t size() const { return queue_.size() + waiters_.size(); }
  bool has_unsent() const { return !queue_.empty() || !to_resend_.empty(); }

  // Passes the queue to Raft or to the leader. Returns whether it has passed anything.
  bool submit(const ApplyProgress& progress);
  void on_leader_known() { forward_after_ns_ = 0; }
  // For each entry, just before it is applied. Proposes again what the entry's term proves to be lost.
  std::optional<Waiter> take_waiter(const raft::Entry& entry);
  // A snapshot hides the outcome of every submitted entry, so their waiters fail.
  void on_snapshot(Term term);
  // Fails the queued and forwarded proposals whose time is over.
  void expire();
  void fail_all(const api::RpcError& error);

 private:
  Pending dequeue();
  bool append_queue();
  bool forward_queue(Index applied);
  std::vector<Waiters::Marked> take_batch(uint64_t max_bytes);
  void forward(std::vector<Waiters::Marked> batch, Index applied);
  void on_not_accepted(const std::vector<uint64_t>& requests, const LeaderAnswer* response);
  void retry_later(std::vector<Pending> proposals);
  void requeue(std::vector<Pending> proposals);

  const Parts parts_;
  std::deque<Pending> queue_;
  uint64_t queued_bytes_ = 0;
  Waiters waiters_;
  const plugin::Ref<flow::RetryQueue> postponed_ =
      plugin::make<flow::RetryQueue>(parts_.scheduler.executor());
  std::deque<uint64_t> to_resend_;  // ascending numbers of forwarded requests that the leader may lack
  uint64_t forwarded_bytes_ = 0;    // without a response
  uint64_t forward_after_ns_ = 0;
  Term applied_term_;
  Scope scope_{&parts_.scheduler.executor()};
};

}  // namespace quorate::server
