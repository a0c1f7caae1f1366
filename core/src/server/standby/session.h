// What the parts that run on a standby's leader share, for one term: a connection to the source, and the way
// into the log.
//
// [loop] No callback runs after the session is destroyed.
#pragma once

#include "backup/change_stream.h"
#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/standby/revision_waiters.h"
#include "server/standby/source_client.h"

namespace quorate::server::standby {

class Session {
 public:
  struct Parts {
    const MemberEnv& env;
    ReplicatedState& replicated;
    Proposals& proposals;
    RevisionWaiters& revisions;
  };
  // The parts outlive it. REQUIRES: env.can_reach_source().
  explicit Session(const Parts& parts);

  const MemberEnv& env;
  ReplicatedState& replicated;
  SourceClient source;

  Executor* executor() const { return env.runtime.executor; }
  const StandbyState& state() const { return replicated.standby; }
  const Scope& scope() const { return scope_; }
  int64_t revision() const { return replicated.store().revision(); }
  int64_t compacted() const { return std::max<int64_t>(replicated.store().compacted(), 0); }

  // Whether the log would refuse an entry now.
  bool is_log_busy() const { return proposals_.refusal().has_value(); }
  // `done` runs once the entry is applied or has failed, and never before these return.
  void propose(const StandbyCommand& command, Done done);
  void propose(const backup::ChangeBatch& changes, Done done);
  // See RevisionWaiters::wait().
  void when_applied(int64_t revision, uint64_t timeout_ns, Done done);

  // Proposes the role `broken`, again and again if need be.
  void declare_broken(const std::string& cause);
  bool is_broken() const { return is_broken_; }  // from then on
  // Logs a failure that will be retried, unless it was logged within the last minute.
  void warn(std::string_view message, const std::string& reason);

 private:
  void propose(EntryKind kind, const std::string& request, Done done);
  void propose_break(const std::string& cause);

  Proposals& proposals_;
  RevisionWaiters& revisions_;
  Scope scope_;
  bool is_broken_ = false;
  std::map<std::string, uint64_t> warned_ns_;
};

}  // namespace quorate::server::standby
