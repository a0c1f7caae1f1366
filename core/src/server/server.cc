// How the components' events reach each other, and the node's periodic work. Starting and stopping:
// lifecycle.cc.
#include "server/server.h"

#include "server/replication/single_member.h"
#include "server/state/members_record.h"
#include "telemetry/log.h"

namespace quorate::server {

using plugin::Status;

namespace {

constexpr uint64_t kHousekeeping = LeaseKeeper::kTickNs;

}  // namespace

Pipeline::Events Server::pipeline_events() {
  Pipeline::Events events;
  events.on_role = [this](const raft::SoftState& role) {
    if (std::exchange(leader_, role.leader) != role.leader && role.leader) {
      ++replica_.env.metrics->leader_changes;
      replica_.env.metrics->leader_since_unix_ns = replica_.env.runtime.executor->clock().unix_ns();
    }
    if (role.role != raft::RoleKind::kLeader) {
      leases_->on_not_leader();
      repair_.on_not_leader();
      standby_.update();
    }
    replica_.snapshots->led_by(role.leader);
    replica_.replication.cluster->on_role(role);
  };
  events.on_flushed = [this] {
    if (!replica_.status.is_stopping())
      replica_.replication.stamp->keep_young(replica_.storage.raft->durable_index());
  };
  events.need_snapshot = [this](MemberId member, Index least) { replica_.snapshots->need(member, least); };
  events.snapshot_offer = [this](const raft::SnapshotOffer& offer) { replica_.snapshots->fetch(offer); };
  return events;
}

ApplyQueue::Events Server::apply_events() {
  ApplyQueue::Events events;
  events.on_keys_changed = [this](std::span<const mvcc::Event> changes) { replica_.hub->publish(changes); };
  events.on_leader_established = [this] {
    gate_.on_leading(bootstrap_.result());
    leases_->take_over();
    standby_.update();
  };
  events.on_state_lost = [this](const std::string& why) {
    is_only_voter(*replica_.storage.raft) ? fatal(why)
                                          : repair_.rebuild(why, replica_.state.store().applied());
  };
  events.on_members_changed = [this] {
    on_members_changed();
    wal::Batch batch;
    batch.members = encode_changed_members(replica_.state.membership, replica_.state.store().applied());
    replica_.storage.wal->append(std::move(batch), [](const Status&, const wal::Appended&) {});
  };
  events.on_applied = [this](const raft::Entry& entry) {
    if (replica_.state.auth.generation() != auth_generation_) on_auth_changed();
    standby_.on_applied();
    if (!replica_.replication.cluster->alone()) {
      repair_.self_check().applied(entry.index, replica_.state.store().state_hash());
      if (gate_.caught_up()) context_.storage_quota().on_applied(entry);
    }
    replica_.replication.pipeline->on_applied(entry.index);
  };
  return events;
}

mvcc::Store::Events Server::store_events() {
  mvcc::Store::Events events;
  events.on_synced = [this](Index index) {
    if (replica_.replication.pipeline && !replica_.env.engine_is_volatile())
      replica_.replication.pipeline->on_synced(index);
    repair_.on_synced(index);
    gate_.on_synced(index);
    wake_writers();
  };
  // Not inside the read: who reads is still to be answered.
  events.on_damage = [this](const std::string& what) {
    replica_.env.runtime.executor->post([this, what] {
      if (!replica_.status.is_halted())
        repair_.on_damage(what + " (storage-" + replica_.env.options.engine_name + ")");
    });
  };
  events.on_parts_may_go_on = [this] { replica_.replication.scheduler->schedule(); };
  events.on_proof = [this](const mvcc::Proof& proof) { repair_.on_proof(proof); };
  events.on_engine = [this](mvcc::EngineState state, const std::string& why) {
    const char* what = state == mvcc::EngineState::kHealthy   ? "the storage engine works again"
                       : state == mvcc::EngineState::kNoSpace ? "the storage engine has no space"
                       : state == mvcc::EngineState::kFailed  ? "the storage engine failed"
                                                              : "the storage engine is being reopened";
    log_at(replica_.env.runtime.log,
           state == mvcc::EngineState::kHealthy ? LogLevel::kInfo : LogLevel::kError,
           why.empty() ? what : std::string(what) + ": " + why);
    wake_writers();
    if (state == mvcc::EngineState::kFailed) fatal(std::string(what) + ": " + why);
  };
  return events;
}

// The engine holds less that is not synced, or is in another state.
void Server::wake_writers() {
  if (replica_.replication.proposals) replica_.replication.proposals->postponed().wake();
  context_.limits().rewrite_waiters->wake();
}

void Server::on_members_changed() {
  replica_.replication.cluster->members_changed();
  bootstrap_.update_identity();
  if (replica_.state.membership.removed().contains(replica_.state.membership.self)) on_removed();
}

void Server::on_auth_changed() {
  const auth::AuthStore& auth = replica_.state.auth;
  const uint64_t since = std::exchange(auth_generation_, auth.generation());
  // A plugin may deny for any reason, such as a role that the caller has gained.
  const bool has_plugin = context_.auth_backend() != nullptr && context_.auth_backend()->authorizes();
  const bool may_resume = replica_.env.now_ns() < context_.limits().watches_suspended_until_ns;
  const bool may_revoke = has_plugin || auth.may_have_revoked(since);
  if (!may_resume && !may_revoke) return;
  context_.calls().for_each_stream([&](StreamCall& call) {
    const auth::Identity* identity = call.caller().identity.get();
    if (call.has_suspended_watches() || (may_revoke && (has_plugin || identity == nullptr ||
                                                        auth.may_have_revoked(since, identity->principal))))
      call.on_auth_change();
  });
}

// The host sends the clients to other members at once, and drains the node.
void Server::on_removed() {
  if (std::exchange(removed_, true) || replica_.status.is_stopping()) return;
  removed_ns_ = replica_.env.now_ns();
  replica_.env.runtime.executor->post([this] {
    if (!replica_.status.is_stopping() && events_.on_removed) events_.on_removed();
  });
}

void Server::housekeeping() {
  const uint64_t now = replica_.env.now_ns();
  replica_.replication.member_health->sample_disks();
  replica_.replication.proposals->postponed().wake();  // a disk may no longer count as blocked
  context_.router().tick();
  directory_monitor_.tick();
  repair_.tick();
  end_stalled_calls();
  permit_exit();
  peer_service_.responses().tick();
  confirm_tokens();
  if (gate_.caught_up()) {
    context_.authorizer().check_plugins();
    context_.load().check_identities();
  }
  gate_.tick();
  context_.recheck().tick();
  context_.quotas().tick();
  leases_->tick();
  sweep_v2_keys();
  standby_.tick();
  replica_.storage.wal->idle_mark();
  if (!replica_.replication.cluster->alone()) {
    repair_.self_check().tick(now);
    replica_.replication.stamp->allow();
    if (!replica_.status.is_stopping())
      replica_.replication.stamp->keep_young(replica_.storage.raft->durable_index());
    replica_.replication.retention->pin(replica_.snapshots->pinned());
  }
  housekeeping_timer_ = replica_.env.runtime.executor->at(now + kHousekeeping, [this] { housekeeping(); });
}

// It expires, because a loop that hangs in a sync knows nothing of the other members.
void Server::permit_exit() const {
  std::atomic<uint64_t>* const until_ns = replica_.env.host.may_exit_until_ns;
  if (until_ns == nullptr) return;
  if (replica_.status.is_stopping() || replica_.replication.cluster->alone())
    *until_ns = UINT64_MAX;
  else
    *until_ns = replica_.replication.member_health->others_can_serve()
                    ? replica_.env.now_ns() + 2 * kHousekeeping
                    : 0;
}

void Server::end_stalled_calls() {
  const DiskHealth& health = replica_.replication.member_health->disks();
  if (!replica_.replication.member_health->must_end_calls()) return;
  context_.calls().for_each([&](Call& call) {
    const api::MethodId id = call.method().id;
    if (id == api::MethodId::kLeaseKeepAlive || id == api::MethodId::kHealthWatch ||
        id == api::MethodId::kMaintenanceDefragment)
      return;
    if (call.stage() == Call::Stage::kProxied || call.stage() == Call::Stage::kApplied) return;
    if (call.method().kind != api::MethodKind::kUnary) return call.finish(member_is_behind());
    // A younger one may be about to be proxied. The outcome of a write stays unknown.
    if (replica_.env.now_ns() > call.started_ns() + health.stalled_ns())
      call.finish(api::rpc_error(api::Error::kTimeout));
  });
}

// See auth/tokens.h. Where there are no tokens, or no other members, no read barrier is spent on it.
void Server::confirm_tokens() {
  const uint64_t now = replica_.env.now_ns();
  if (!gate_.caught_up() || confirming_tokens_) return;
  if (!replica_.state.auth.enabled() || replica_.replication.cluster->alone())
    return replica_.state.tokens.confirm(now);
  if (!replica_.state.tokens.needs_confirmation(now) || replica_.status.is_halted()) return;
  confirming_tokens_ = true;
  replica_.replication.reads->wait([this, now](const std::optional<api::RpcError>& error) {
    confirming_tokens_ = false;
    if (!error) replica_.state.tokens.confirm(now);
  });
}

// The entry carries this leader's time, so every member removes the same keys.
void Server::sweep_v2_keys() {
  if (sweeping_v2_keys_ || replica_.state.v2.nodes() == 0 ||
      !replica_.replication.apply_queue->is_established_leader() || replica_.status.is_stopping())
    return;
  const uint64_t now = replica_.env.runtime.executor->clock().unix_ns();
  if (!replica_.state.v2.has_expired(now)) return;
  sweeping_v2_keys_ = true;
  const auto error = replica_.replication.proposals->propose(
      encode_entry(EntryKind::kV2Expire, std::to_string(now)),
      [this, now](Outcome& outcome) {
        sweeping_v2_keys_ = false;
        if (outcome.error || !replica_.state.v2.has_expired(now)) return;
        // One entry removes a limited number.
        replica_.env.runtime.executor->post(context_.scope().guard([this] { sweep_v2_keys(); }));
      },
      true);
  if (error) sweeping_v2_keys_ = false;
}

void Server::fatal(const std::string& why) {
  if (replica_.status.has_failed()) return;
  replica_.status.fail();
  if (replica_.replication.pipeline)
    replica_.replication.pipeline->stop(api::rpc_error(api::Error::kStopped));
  if (events_.on_fatal) events_.on_fatal(why);
}

}  // namespace quorate::server
