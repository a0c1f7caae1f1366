// How each member of a standby serves its clients: it forwards writes and lease calls to the source, and
// serves a linearizable read once it has applied the source's revision. The Authorizer has admitted every
// call; the source sees only the standby's own login.
//
// [loop]
#pragma once

#include <memory>
#include <vector>

#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/rpc/service_context.h"
#include "server/standby/revision_waiters.h"
#include "server/standby/source_permissions.h"
#include "server/standby/source_view.h"
#include "server/state/replicated_state.h"

namespace quorate::server::standby {

class Forwarder final : public Upstream {
 public:
  struct Parts {
    const MemberEnv& env;
    const ReplicatedState& state;
    Late<ReadBarriers>& reads;
    Late<Proposals>& proposals;
  };
  // All outlive it.
  Forwarder(const Parts& parts, ServiceContext& context, RevisionWaiters& revisions, SourceView& view);

  void forward(plugin::Ref<UnaryCall> call, Task run_locally) override;
  void read_barrier(ReadWaiter done) override;
  void renew(int64_t lease, Renewed done) override;
  std::string outage() const override;

  // To be called when the standby's state has changed, and once at first.
  void on_state();
  // To be called periodically.
  void tick();

  int64_t source_revision() const { return source_revision_; }  // 0: not known
  // The time since this member last had all of the source's revisions, or since it was made.
  uint64_t lag_ns() const { return parts_.env.now_ns() - current_at_ns_; }
  uint64_t forwarded_calls() const { return forwarded_calls_; }
  const SourceClient* source() const { return source_.get(); }  // may be null

 private:
  struct Forward {
    plugin::Ref<UnaryCall> call;
    Task run_locally;
    uint64_t deadline_ns = 0;
    int64_t revision = 0;     // of this member, when the call was sent
    int refusals = 0;         // by a fence
    bool is_checked = false;  // against the source's roles
  };
  using Shared = std::shared_ptr<Forward>;
  struct Read {
    uint64_t deadline_ns;
    Done done;
    bool needs_revision = true;  // otherwise only that no other standby has taken over
  };
  const StandbyState& state() const { return parts_.state.standby; }
  uint64_t deadline_ns() const;
  bool involves_leases(const UnaryCall& call) const;
  void send(const Shared& forward);
  void check_at_source(const Shared& forward);
  std::optional<api::RpcError> denial_by(const auth::AuthStore& newer, const UnaryCall& call) const;
  void on_refused(const Shared& forward);
  void on_response(const Shared& forward, const plugin::Buffer& response);
  void copy_and_reply(const Shared& forward, int64_t revision, const plugin::Buffer& response);
  void reply(UnaryCall& call, int64_t revision, const plugin::Buffer& response);
  void ask_revision();
  void renew(int64_t lease, uint64_t deadline_ns, Renewed done);

  const Parts parts_;
  ServiceContext& context_;
  RevisionWaiters& revisions_;
  SourceView& view_;
  Scope scope_;
  std::unique_ptr<SourceClient> source_;          // null until the leader has verified the source
  std::optional<SourcePermissions> permissions_;  // set with source_
  std::vector<Shared> held_;                      // until the state changes
  std::vector<Read> queued_reads_, asked_reads_;
  api::RpcError read_error_;  // of the last request for the source's revision
  bool is_asking_ = false, has_heartbeat_ = false;
  int64_t source_revision_ = 0;
  uint64_t current_at_ns_, forwarded_calls_ = 0;
};

}  // namespace quorate::server::standby
