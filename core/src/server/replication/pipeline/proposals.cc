#include "server/replication/pipeline/proposals.h"

#include <algorithm>

#include "base/buggify.h"
#include "peer/methods.h"
#include "server/replication/single_member.h"
#include "server/state/applier.h"

namespace quorate::server {
namespace {

constexpr uint64_t kForwardBatchBytes = 1u << 20, kMaxForwardedBytes = 16u << 20;
constexpr uint64_t kForwardTimeoutNs = 2'000'000'000, kForwardPauseNs = 10'000'000, kBusyPauseNs = 50'000'000;
constexpr size_t kMaxGathered = 400;

void fail(Pending& proposal, api::RpcError error) {
  Outcome outcome{.error = std::move(error)};
  proposal.waiter(outcome);
}
void fail(Pending& proposal, api::Error error) { fail(proposal, api::rpc_error(error)); }

}  // namespace

api::RpcError directory_is_gone() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: the member's data directory is gone; read its log before you restart it"};
}

Proposals::Proposals(Parts parts)
    : parts_(std::move(parts)), waiters_(parts_.raft.id().value, parts_.first_request) {}

MaybeError Proposals::refusal() const {
  using health_rules::Admission;
  if (const MaybeError& error = parts_.scheduler.stop_error()) return error;
  const Admission admission = parts_.health.admit_write();
  if (admission == Admission::kStopped) return api::rpc_error(api::Error::kStopped);
  if (admission == Admission::kNoDirectory) return directory_is_gone();
  if (admission == Admission::kNoSpace) return api::rpc_error(api::Error::kNoSpace);
  const bool is_busy = admission == Admission::kBusy || queued_bytes_ > parts_.max_queued_bytes;
  if (!is_busy && !buggify("server: a write is refused for now")) return std::nullopt;
  if (!is_busy) parts_.scheduler.schedule();  // its step wakes the postponed calls
  return api::rpc_error(api::Error::kRequestTooManyRequests);
}

MaybeError Proposals::propose(plugin::Buffer entry, Waiter waiter, bool as_leader, const Uses& uses,
                              bool awaits_late_outcome) {
  if (MaybeError error = refusal()) return error;
  if (as_leader && !parts_.raft.is_leader()) return api::rpc_error(api::Error::kNotLeader);
  queued_bytes_ += entry.size();
  queue_.push_back({std::move(entry), std::move(waiter), parts_.scheduler.now_ns() + parts_.timeout_ns,
                    as_leader ? parts_.raft.term() : Term(), uses, awaits_late_outcome});
  parts_.scheduler.schedule();
  return std::nullopt;
}

raft::Proposed Proposals::propose_change(const raft::ConfChange& change, Waiter waiter) {
  const raft::Proposed proposed = parts_.raft.propose_conf_change(change);
  if (!proposed.ok()) return proposed;
  // Another leader must check it again.
  waiters_.proposed(proposed.first, proposed.term, {{}, std::move(waiter), 0, proposed.term});
  parts_.scheduler.schedule();
  return proposed;
}

Pending Proposals::dequeue() {
  Pending proposal = std::move(queue_.front());
  queue_.pop_front();
  queued_bytes_ -= proposal.entry.size();
  QUORATE_ASSERT(!queue_.empty() || queued_bytes_ == 0, "the count of bytes matches the queue");
  return proposal;
}

bool Proposals::submit(const ApplyProgress& progress) {
  // Clients that have their response return while the others get theirs, and then share a sync (ADR 11).
  if (progress.has_more_responses && queue_.size() < kMaxGathered) return false;
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader == nullptr)
    return parts_.raft.leader() && parts_.scheduler.now_ns() >= forward_after_ns_ &&
           forward_queue(progress.applied);
  if (leader->transfer_to) return false;
  if (is_single_member(parts_.raft)) return append_queue();
  // What was queued before this member led waits for space, or for a leader that has some.
  return !parts_.health.is_out_of_space() && !progress.has_unapplied_auth_change && append_queue();
}

bool Proposals::append_queue() {
  auto proposals = std::exchange(queue_, {});
  queued_bytes_ = 0;
  const bool has_peers = !is_single_member(parts_.raft);
  std::erase_if(proposals, [&](Pending& proposal) {
    MaybeError error;
    if (proposal.only_in && proposal.only_in != parts_.raft.term())
      error = api::rpc_error(api::Error::kNotLeader);
    // It may have been admitted by older users and roles, even as a follower.
    if (!proposal.only_in && has_peers) error = parts_.authorize(proposal.entry);
    if (error) fail(proposal, *error);
    return error.has_value();
  });
  if (proposals.empty()) return false;
  std::vector<plugin::Buffer> batch;
  batch.reserve(proposals.size());
  for (const Pending& proposal : proposals) batch.push_back(proposal.entry);
  const raft::Proposed proposed = parts_.raft.propose(std::move(batch));
  if (!proposed.ok()) {
    for (Pending& proposal : proposals) fail(proposal, api::Error::kRequestTooManyRequests);
    return true;
  }
  Index index = proposed.first - 1;
  for (Pending& proposal : proposals) waiters_.proposed(++index, proposed.term, std::move(proposal));
  QUORATE_ASSERT(index == parts_.raft.log().last().index, "each waiter has the index of its entry");
  return true;
}

bool Proposals::forward_queue(Index applied) {
  const uint64_t max_bytes = buggify("server: requests are handed over one by one") ? 1 : kForwardBatchBytes;
  bool has_sent = false;
  while (forwarded_bytes_ < kMaxForwardedBytes) {
    std::vector<Waiters::Marked> batch = take_batch(max_bytes);
    if (batch.empty()) break;
    has_sent = true;
    forward(std::move(batch), applied);
  }
  return has_sent;
}

// What the leader may lack goes first, so that the numbers arrive in order.
std::vector<Waiters::Marked> Proposals::take_batch(uint64_t max_bytes) {
  const Term term = parts_.raft.term();
  std::vector<Waiters::Marked> batch;
  uint64_t bytes = 0;
  const auto add = [&](Waiters::Marked marked) {
    bytes += marked.entry.size();
    batch.push_back(std::move(marked));
  };
  for (; !to_resend_.empty() && bytes < max_bytes; to_resend_.pop_front()) {
    // The outcome of an earlier term's request shows when this term's first entry is applied.
    if (to_resend_.front() < waiters_.first_of(term)) continue;
    if (auto marked = waiters_.again(to_resend_.front())) add(std::move(*marked));
  }
  while (!queue_.empty() && bytes < max_bytes) {
    Pending proposal = dequeue();
    if (proposal.only_in)
      fail(proposal, api::Error::kNotLeader);
    else
      add(waiters_.handed_over(term, std::move(proposal)));
  }
  return batch;
}

void Proposals::forward(std::vector<Waiters::Marked> batch, Index applied) {
  const Term term = parts_.raft.term();
  ProposeCall call{term, waiters_.first_of(term), {}, applied};
  std::vector<uint64_t> requests;
  uint64_t bytes = 0;
  for (Waiters::Marked& marked : batch) {
    QUORATE_ASSERT(marked.request >= call.first_request, "a number is sent to one leader only");
    bytes += marked.entry.size();
    requests.push_back(marked.request);
    call.entries.push_back(std::move(marked.entry));
  }
  forwarded_bytes_ += bytes;
  auto on_reply = [this, bytes, requests = std::move(requests)](const api::RpcError& error,
                                                                const plugin::Buffer& reply) {
    QUORATE_ASSERT(forwarded_bytes_ >= bytes, "each batch gets one response");
    forwarded_bytes_ -= bytes;
    if (parts_.scheduler.stop_error()) return;
    LeaderAnswer response;
    if (!error.ok() || !decode(reply, &response)) return on_not_accepted(requests, nullptr);
    if (response.kind != LeaderAnswer::Kind::kDone) on_not_accepted(requests, &response);
  };
  // A retry sends everything again, so a narrow link gets time for the bytes in flight.
  constexpr uint64_t kNsPerByte = 1'000'000'000 / (64 << 10);
  const uint64_t timeout_ns = std::min(kForwardTimeoutNs + forwarded_bytes_ * kNsPerByte, parts_.timeout_ns);
  parts_.leader.call(peer::kProposeMethod, encode(call), parts_.scheduler.now_ns() + timeout_ns,
                     scope_.guard(std::move(on_reply)));
}

// `response` is null if none has come. A refusal concerns only this attempt: a request that was sent before
// may be in the leader's log, and must keep its number.
void Proposals::on_not_accepted(const std::vector<uint64_t>& requests, const LeaderAnswer* response) {
  std::vector<Pending> refused;
  for (const uint64_t request : requests) {
    if (response == nullptr || waiters_.maybe_taken(request))
      to_resend_.push_back(request);
    else if (auto proposal = waiters_.take_back(request))
      refused.push_back(std::move(*proposal));
  }
  std::sort(to_resend_.begin(), to_resend_.end());
  const bool was_not_leader = response != nullptr && response->kind == LeaderAnswer::Kind::kNotLeader;
  if (was_not_leader || !to_resend_.empty()) forward_after_ns_ = parts_.scheduler.now_ns() + kForwardPauseNs;
  if (response == nullptr) return;
  if (was_not_leader) return requeue(std::move(refused));
  if (response->error == api::rpc_error(api::Error::kRequestTooManyRequests))
    return retry_later(std::move(refused));
  for (Pending& proposal : refused) fail(proposal, response->error);
}

// The leader's engine is behind, and usually catches up soon. Its own clients wait for that too.
void Proposals::retry_later(std::vector<Pending> proposals) {
  forward_after_ns_ = parts_.scheduler.now_ns() + kBusyPauseNs;
  std::erase_if(proposals, [this](Pending& proposal) {
    // Unlike a timeout, this error says that the write had no effect.
    const bool is_late = proposal.expires_ns < forward_after_ns_ + 10 * kBusyPauseNs;
    if (is_late) fail(proposal, api::Error::kRequestTooManyRequests);
    return is_late;
  });
  requeue(std::move(proposals));
}

// These have had no effect, and go in front of those that came later.
void Proposals::requeue(std::vector<Pending> proposals) {
  const uint64_t now = parts_.scheduler.now_ns();
  for (auto at = proposals.rbegin(); at != proposals.rend(); ++at) {
    if (at->only_in || at->expires_ns <= now) {
      fail(*at, api::Error::kTimeoutDueToLeaderFail);
      continue;
    }
    queued_bytes_ += at->entry.size();
    queue_.push_front(std::move(*at));
  }
  parts_.scheduler.schedule();
}

std::optional<Waiter> Proposals::take_waiter(const raft::Entry& entry) {
  if (entry.term > applied_term_) {
    applied_term_ = entry.term;
    if (waiters_.size() != 0 || waiters_.has_overdue()) requeue(waiters_.lost(entry.term));
  }
  return waiters_.take(entry);
}

void Proposals::on_snapshot(Term term) {
  applied_term_ = std::max(applied_term_, term);
  for (Pending& proposal : waiters_.all()) fail(proposal, api::Error::kTimeoutDueToLeaderFail);
}

void Proposals::expire() {
  const uint64_t now = parts_.scheduler.now_ns();
  for (Pending& proposal : waiters_.expired(now)) fail(proposal, api::Error::kTimeoutDueToConnectionLost);
  while (!queue_.empty() && queue_.front().expires_ns <= now) {
    Pending proposal = dequeue();
    fail(proposal, api::Error::kTimeout);
  }
}

void Proposals::fail_all(const api::RpcError& error) {
  auto queued = std::exchange(queue_, {});
  queued_bytes_ = 0;
  auto submitted = waiters_.all();
  for (Pending& proposal : queued) fail(proposal, error);
  for (Pending& proposal : submitted) fail(proposal, error);
  QUORATE_ASSERT(queue_.empty(), "no proposal is accepted after a stop");
}

}  // namespace quorate::server
