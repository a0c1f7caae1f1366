#include "server/leases/lease_keeper.h"

#include <algorithm>

#include "auth/policy.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

// Leases that expire together are revoked in small steps, so that other writes get in between.
constexpr size_t kRevokesPerStep = 64;
constexpr uint64_t kRevokeStepNs = 1'000'000;
constexpr size_t kMaxRevokesInFlight = 1024;

}  // namespace

void LeaseKeeper::take_over() {
  if (!parts_.apply_queue.is_established_leader() || parts_.standby.is_standby()) return;
  parts_.lessor.lead(now_ns());
  checkpointer_.on_leading();
}

void LeaseKeeper::tick() {
  const uint64_t elapsed_ns = last_tick_ns_ == 0 ? 0 : now_ns() - last_tick_ns_;
  last_tick_ns_ = now_ns();
  // A late tick means that the process was paused, and received no renewals.
  const uint64_t paused_ns = elapsed_ns > 2 * kTickNs ? elapsed_ns - kTickNs : 0;
  parts_.lessor.add_stall(parts_.health.must_pause_leases() ? elapsed_ns : paused_ns);
  revoke_expired();
  checkpointer_.tick();
}

void LeaseKeeper::revoke_expired() {
  if (!parts_.apply_queue.is_established_leader() || parts_.status.is_stopping()) return;
  QUORATE_ASSERT(revokes_in_flight_ <= kMaxRevokesInFlight, "the revokes in flight are bounded");
  const std::string identity = auth::system_identity(parts_.auth);
  const size_t limit = std::min(kRevokesPerStep, kMaxRevokesInFlight - revokes_in_flight_);
  const std::vector<lease::LeaseId> expired = parts_.lessor.take_expired(now_ns(), limit);
  bool was_refused = false;
  for (const lease::LeaseId id : expired) {
    ++revokes_in_flight_;
    // Another leader may have renewed the lease, and decides for itself.
    const MaybeError error = parts_.proposals.propose(
        encode_entry(EntryKind::kLeaseRevoke, wire::encode_to_string(api::LeaseRevokeRequest{.ID = id}),
                     identity),
        [this, id](Outcome& outcome) { on_revoked(id, !outcome.error); }, /*as_leader=*/true);
    if (!error) continue;
    on_revoked(id, false);
    was_refused = true;
  }
  if (was_refused || expired.size() < limit || revoke_timer_ != 0) return;
  revoke_timer_ = parts_.executor.at(now_ns() + kRevokeStepNs, [this] {
    revoke_timer_ = 0;
    revoke_expired();
  });
}

void LeaseKeeper::on_revoked(lease::LeaseId id, bool has_succeeded) {
  QUORATE_ASSERT(revokes_in_flight_ != 0, "each revoke ends once");
  --revokes_in_flight_;
  if (!has_succeeded) return parts_.lessor.revoke_failed(id);
  ++parts_.metrics.expired_leases;
}

void LeaseKeeper::serve(const AskCall& call, LeaderClient::Done done) {
  const auto id = static_cast<lease::LeaseId>(call.number);
  const bool is_renewal = call.question == Question::kRenewLease;
  auto respond = [this, id, is_renewal, done = std::move(done)](const MaybeError& error) mutable {
    if (error) return done(LeaderAnswer::failed(*error));
    // Another leader may have confirmed the read.
    if (!parts_.apply_queue.is_established_leader() || !parts_.lessor.leading())
      return done(LeaderAnswer::not_leader());
    if (is_renewal) return renew(id, std::move(done));
    const int64_t remaining = parts_.lessor.exists(id) ? parts_.lessor.remaining_seconds(id, now_ns()) : -1;
    done({.number = remaining, .index = applied()});
  };
  // The member that asks for the time checks its caller again once it has caught up.
  if (!is_renewal) return parts_.reads.wait(std::move(respond));
  confirm_renewal(call, std::move(respond));
}

// A waiting renewal keeps its lease alive, so the caller is checked first, and again if the state has
// changed.
void LeaseKeeper::confirm_renewal(const AskCall& call, ReadBarriers::Done done) {
  parts_.authorize(call, [this, call, done = std::move(done)](const MaybeError& denial) mutable {
    if (denial) return done(denial);
    const auto id = static_cast<lease::LeaseId>(call.number);
    parts_.lessor.hold(id);
    auto on_confirmed = [this, call, id, checked = applied(),
                         done = std::move(done)](const MaybeError& error) mutable {
      parts_.lessor.release(id);
      if (error || checked == applied()) return done(error);
      parts_.authorize(call, std::move(done));
    };
    // The grant of an unknown lease may be unapplied.
    if (!parts_.lessor.exists(id)) return parts_.reads.wait(std::move(on_confirmed));
    parts_.reads.wait_for_lease(id, std::move(on_confirmed));
  });
}

void LeaseKeeper::renew(lease::LeaseId id, LeaderClient::Done done) {
  // The new primary may have revoked the lease. Go's KeepAliveOnce would repeat Unavailable without a pause.
  if (parts_.alarms.is_sealed())
    return done(LeaderAnswer::failed({api::GrpcCode::kFailedPrecondition, cluster_is_sealed().text}));
  const LeaderAnswer renewed{.number = parts_.lessor.renew(id, now_ns()), .index = applied()};
  if (renewed.number <= 0) return done(renewed);
  ++parts_.metrics.renewed_leases;
  if (!parts_.lessor.checkpoint(id)) return done(renewed);
  // Other members count a checkpointed lease down, so its renewal holds only once the reset is committed.
  // That does not depend on whether this member proposes checkpoints.
  const auto finish =
      [renewed, done = std::make_shared<LeaderClient::Done>(std::move(done))](const MaybeError& error) {
        if (!error) return (*done)(renewed);
        // Unless the disk is full, the member that asks tries again until its request times out.
        const bool is_final = *error == api::rpc_error(api::Error::kNoSpace);
        (*done)(is_final ? LeaderAnswer::failed(*error) : LeaderAnswer::not_leader());
      };
  const lease::Checkpoint reset{.id = id};
  const MaybeError error = parts_.proposals.propose(
      encode_entry(EntryKind::kLeaseCheckpoint, lease::encode_checkpoints({&reset, 1})),
      [finish](Outcome& outcome) { finish(outcome.error); }, /*as_leader=*/true);
  if (error) finish(error);
}

}  // namespace quorate::server
