// Decides when a lease's time runs, when it is renewed and when it is revoked. The lessor stores the
// deadlines.
//
//   - Only an established leader renews or revokes, and not that of a standby, whose leases end on its
//   source.
//   - No lease pays for time in which its client could not renew it.
//   - A renewal counts once a majority has confirmed the leader. The lease cannot expire while it waits.
//   - A revoke is valid only in the leadership that proposed it.
//
// [loop] Borrows its parts, which must run none of its callbacks after it is destroyed.
#pragma once

#include <cstdint>
#include <functional>

#include "auth/auth_store.h"
#include "server/leases/lease_checkpointer.h"
#include "server/member/member_status.h"
#include "server/replication/pipeline/apply_queue.h"
#include "server/state/alarms.h"
#include "server/state/standby_state.h"

namespace quorate::server {

class LeaseKeeper {
 public:
  static constexpr uint64_t kTickNs = 500'000'000;  // as in etcd

  struct Parts {
    Executor& executor;
    lease::Lessor& lessor;
    const MemberHealth& health;
    Proposals& proposals;
    ReadBarriers& reads;
    const ApplyQueue& apply_queue;
    const auth::AuthStore& auth;
    const StandbyState& standby;
    const Alarms& alarms;
    const MemberStatus& status;
    telemetry::NodeMetrics& metrics;
    // Checks the caller of a renewal. It may complete before it returns.
    std::function<void(const AskCall&, ReadBarriers::Done)> authorize;
  };
  LeaseKeeper(Parts parts, const LeaseCheckpointer::Parts& checkpoints)
      : parts_(std::move(parts)), checkpointer_(checkpoints) {}
  LeaseKeeper(const LeaseKeeper&) = delete;
  LeaseKeeper& operator=(const LeaseKeeper&) = delete;
  ~LeaseKeeper() { stop(); }

  // This member has become an established leader, or its cluster is no standby any more.
  void take_over();
  void on_not_leader() { parts_.lessor.follow(); }
  // Every kTickNs, on every member, after the disks were sampled.
  void tick();
  // Serves Question::kRenewLease or kLeaseTime. `done` runs once, possibly before this returns.
  void serve(const AskCall& call, LeaderClient::Done done);
  void stop() { parts_.executor.cancel(std::exchange(revoke_timer_, 0)); }

 private:
  uint64_t now_ns() const { return parts_.executor.clock().monotonic_ns(); }
  Index applied() const { return parts_.apply_queue.applied(); }
  void revoke_expired();
  void on_revoked(lease::LeaseId id, bool has_succeeded);
  void confirm_renewal(const AskCall& call, ReadBarriers::Done done);
  void renew(lease::LeaseId id, LeaderClient::Done done);

  const Parts parts_;
  LeaseCheckpointer checkpointer_;
  uint64_t last_tick_ns_ = 0;  // 0: never
  TimerId revoke_timer_ = 0;   // set while more expired leases wait
  size_t revokes_in_flight_ = 0;
};

}  // namespace quorate::server
