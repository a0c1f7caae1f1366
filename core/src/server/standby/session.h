// What the parts that run on a standby's leader share, for one term: a connection to the source, and the way
// into the log.
//
// [loop] No callback runs after the session is destroyed.
#pragma once

#include "backup/change_stream.h"
#include "server/standby/revision_waiters.h"
#include "server/standby/source_client.h"

namespace quorate::server::standby {

class Session {
 public:
  // Both outlive it. REQUIRES: replica.env.can_reach_source().
  Session(Replica& replica, RevisionWaiters& revisions);

  Replica& replica;
  SourceClient source;

  Executor* executor() const { return replica.env.runtime.executor; }
  const StandbyState& state() const { return replica.state.standby; }
  const Scope& scope() const { return scope_; }
  int64_t revision() const { return replica.state.store().revision(); }
  int64_t compacted() const { return std::max<int64_t>(replica.state.store().compacted(), 0); }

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

  RevisionWaiters& revisions_;
  Scope scope_;
  bool is_broken_ = false;
  std::map<std::string, uint64_t> warned_ns_;
};

}  // namespace quorate::server::standby
