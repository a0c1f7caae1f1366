#include "server/standby/revision_waiters.h"

namespace quorate::server::standby {

std::optional<api::RpcError> RevisionWaiters::outcome(int64_t revision) const {
  const StandbyState& state = state_.standby;
  if (state.role == StandbyRole::kBroken) return standby_is_broken(state);
  if (state.follows()) {
    const bool is_applied = state_.store().revision() >= revision;
    return is_applied ? std::optional(api::RpcError()) : std::nullopt;
  }
  // Later revisions are this cluster's own, whatever the source has under those numbers.
  if (revision <= state.promoted_revision) return api::RpcError();
  return api::RpcError{api::GrpcCode::kUnavailable,
                       "etcdserver: the standby was promoted without the source's latest revisions"};
}

void RevisionWaiters::wait(int64_t revision, uint64_t deadline_ns, Done done) {
  if (const std::optional<api::RpcError> result = outcome(revision)) return done(*result);
  waiters_.emplace(revision, Waiter{deadline_ns, std::move(done)});
}

void RevisionWaiters::release() {
  while (!waiters_.empty()) {
    const std::optional<api::RpcError> result = outcome(waiters_.begin()->first);
    if (!result) return;
    waiters_.extract(waiters_.begin()).mapped().done(*result);
  }
}

void RevisionWaiters::expire() {
  std::vector<Done> expired;
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    const auto current = at++;
    if (current->second.deadline_ns <= env_.now_ns())
      expired.push_back(std::move(waiters_.extract(current).mapped().done));
  }
  for (Done& done : expired) done(api::rpc_error(api::Error::kTimeout));
}

}  // namespace quorate::server::standby
