// Callbacks that wait until this member has applied a revision of the source.
//
// [loop]
#pragma once

#include <map>

#include "server/member/member_env.h"
#include "server/state/replicated_state.h"

namespace quorate::server::standby {

using Done = UniqueFunction<void(const api::RpcError&)>;

class RevisionWaiters {
 public:
  // Borrowed.
  RevisionWaiters(const MemberEnv& env, const ReplicatedState& state) : env_(env), state_(state) {}

  // `done` may run before this returns. Errors: the deadline has passed, the standby is broken, or it was
  // promoted without that revision.
  void wait(int64_t revision, uint64_t deadline_ns, Done done);
  // To be called when the replicated state has changed.
  void release();
  // To be called periodically.
  void expire();

 private:
  struct Waiter {
    uint64_t deadline_ns;
    Done done;
  };
  // Nothing while it is undecided.
  std::optional<api::RpcError> outcome(int64_t revision) const;

  const MemberEnv& env_;
  const ReplicatedState& state_;
  std::multimap<int64_t, Waiter> waiters_;
};

}  // namespace quorate::server::standby
