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
      ++env_.metrics->leader_changes;
      env_.metrics->leader_since_unix_ns = env_.runtime.executor->clock().unix_ns();
    }
    if (role.role != raft::RoleKind::kLeader) {
      leases_->on_not_leader();
      repair_.on_not_leader();
      standby_.update();
    }
    repair_.snapshots()->led_by(role.leader);
    replication_.cluster->on_role(role);
  };
  events.on_flushed = [this] {
    if (!status_.is_stopping()) replication_.stamp->keep_young(storage_.raft->durable_index());
  };
  events.need_snapshot = [this](MemberId member, Index least) { repair_.snapshots()->need(member, least); };
  events.snapshot_offer = [this](const raft::SnapshotOffer& offer) { repair_.snapshots()->fetch(offer); };
  return events;
}

ApplyQueue::Events Server::apply_events() {
  ApplyQueue::Events events;
  events.on_keys_changed = [this](std::span<const mvcc::Event> changes) { hub_->publish(changes); };
  events.on_leader_established = [this] {
    gate_.on_leading();
    leases_->take_over();
    standby_.update();
  };
  events.on_state_lost = [this](const std::string& why) {
    is_only_voter(*storage_.raft) ? fatal(why) : repair_.rebuild(why, state_.store().applied());
  };
  events.on_members_changed = [this] {
    on_members_changed();
    wal::Batch batch;
    batch.members = encode_changed_members(state_.membership, state_.store().applied());
    storage_.wal->append(std::move(batch), [](const Status&, const wal::Appended&) {});
  };
  events.on_applied = [this](const raft::Entry& entry) {
    if (state_.auth.generation() != auth_generation_) on_auth_changed();
    standby_.on_applied();
    if (state_.store().compacted() != compacted_) on_compacted();
    if (!replication_.cluster->alone())
      repair_.self_check().applied(entry.index, state_.store().state_hash());
    if (gate_.caught_up()) context_.storage_quota().on_applied(entry);
    replication_.pipeline->on_applied(entry.index);
  };
  return events;
}

mvcc::Store::Events Server::store_events() {
  mvcc::Store::Events events;
  events.on_synced = [this](Index index) {
    if (replication_.pipeline && !env_.engine_is_volatile()) replication_.pipeline->on_synced(index);
    repair_.on_synced(index);
    gate_.on_synced(index);
    wake_writers();
  };
  // Not inside the read: who reads is still to be answered.
  events.on_damage = [this](const std::string& what) {
    env_.runtime.executor->post([this, what] {
      if (!status_.is_halted()) repair_.on_damage(what + " (storage-" + env_.options.engine_name + ")");
    });
  };
  events.on_parts_may_go_on = [this] { replication_.scheduler->schedule(); };
  events.on_proof = [this](const mvcc::Proof& proof) { repair_.on_proof(proof); };
  events.on_engine = [this](mvcc::EngineState state, const std::string& why) {
    const char* what = state == mvcc::EngineState::kHealthy   ? "the storage engine works again"
                       : state == mvcc::EngineState::kNoSpace ? "the storage engine has no space"
                       : state == mvcc::EngineState::kFailed  ? "the storage engine failed"
                                                              : "the storage engine is being reopened";
    log_at(env_.runtime.log, state == mvcc::EngineState::kHealthy ? LogLevel::kInfo : LogLevel::kError,
           why.empty() ? what : std::string(what) + ": " + why);
    wake_writers();
    if (state == mvcc::EngineState::kFailed) fatal(std::string(what) + ": " + why);
  };
  return events;
}

// The engine holds less that is not synced, or is in another state.
void Server::wake_writers() {
  if (replication_.proposals) replication_.proposals->postponed().wake();
  context_.limits().rewrite_waiters->wake();
}

void Server::on_members_changed() {
  replication_.cluster->members_changed();
  bootstrap_.update_identity();
  if (state_.membership.removed().contains(state_.membership.self)) on_removed();
}

void Server::on_compacted() {
  compacted_ = state_.store().compacted();
  context_.calls().for_each_stream([](StreamCall& call) { call.on_compaction(); });
}

void Server::on_auth_changed() {
  const auth::AuthStore& auth = state_.auth;
  const uint64_t since = std::exchange(auth_generation_, auth.generation());
  // A plugin may deny for any reason, such as a role that the caller has gained.
  const bool has_plugin = context_.auth_backend() != nullptr && context_.auth_backend()->authorizes();
  const bool may_resume = env_.now_ns() < context_.limits().watches_suspended_until_ns;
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
  if (std::exchange(removed_, true) || status_.is_stopping()) return;
  removed_ns_ = env_.now_ns();
  env_.runtime.executor->post([this] {
    if (!status_.is_stopping() && events_.on_removed) events_.on_removed();
  });
}

void Server::housekeeping() {
  const uint64_t now = env_.now_ns();
  replication_.member_health->sample_disks();
  replication_.proposals->postponed().wake();  // a disk may no longer count as blocked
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
  storage_.wal->idle_mark();
  if (!replication_.cluster->alone()) {
    repair_.self_check().tick(now);
    replication_.stamp->allow();
    if (!status_.is_stopping()) replication_.stamp->keep_young(storage_.raft->durable_index());
    replication_.retention->pin(repair_.snapshots()->pinned());
  }
  housekeeping_timer_ = env_.runtime.executor->at(now + kHousekeeping, [this] { housekeeping(); });
}

// It expires, because a loop that hangs in a sync knows nothing of the other members.
void Server::permit_exit() const {
  std::atomic<uint64_t>* const until_ns = env_.host.may_exit_until_ns;
  if (until_ns == nullptr) return;
  if (status_.is_stopping() || replication_.cluster->alone())
    *until_ns = UINT64_MAX;
  else
    *until_ns = replication_.member_health->others_can_serve() ? env_.now_ns() + 2 * kHousekeeping : 0;
}

void Server::end_stalled_calls() {
  const DiskHealth& health = replication_.member_health->disks();
  if (!replication_.member_health->must_end_calls()) return;
  context_.calls().for_each([&](Call& call) {
    if (call.method().at_stall == api::AtStall::kSurvives) return;
    if (call.stage() == Call::Stage::kProxied || call.stage() == Call::Stage::kApplied) return;
    if (call.method().kind != api::MethodKind::kUnary) return call.finish(member_is_behind());
    // A younger one may be about to be proxied. The outcome of a write stays unknown.
    if (env_.now_ns() > call.started_ns() + health.stalled_ns())
      call.finish(api::rpc_error(api::Error::kTimeout));
  });
}

// See auth/tokens.h. Where there are no tokens, or no other members, no read barrier is spent on it.
void Server::confirm_tokens() {
  const uint64_t now = env_.now_ns();
  if (!gate_.caught_up() || confirming_tokens_) return;
  if (!state_.auth.enabled() || replication_.cluster->alone()) return state_.tokens.confirm(now);
  if (!state_.tokens.needs_confirmation(now) || status_.is_halted()) return;
  confirming_tokens_ = true;
  replication_.reads->wait([this, now](const std::optional<api::RpcError>& error) {
    confirming_tokens_ = false;
    if (!error) state_.tokens.confirm(now);
  });
}

// The entry carries this leader's time, so every member removes the same keys.
void Server::sweep_v2_keys() {
  if (sweeping_v2_keys_ || state_.v2.nodes() == 0 || !replication_.apply_queue->is_established_leader() ||
      status_.is_stopping())
    return;
  const uint64_t now = env_.runtime.executor->clock().unix_ns();
  if (!state_.v2.has_expired(now)) return;
  sweeping_v2_keys_ = true;
  const auto error = replication_.proposals->propose(
      encode_entry(EntryKind::kV2Expire, std::to_string(now)),
      [this, now](Outcome& outcome) {
        sweeping_v2_keys_ = false;
        if (outcome.error || !state_.v2.has_expired(now)) return;
        // One entry removes a limited number.
        env_.runtime.executor->post(context_.scope().guard([this] { sweep_v2_keys(); }));
      },
      true);
  if (error) sweeping_v2_keys_ = false;
}

void Server::fatal(const std::string& why) {
  if (status_.has_failed()) return;
  status_.fail();
  if (replication_.pipeline) replication_.pipeline->stop(api::rpc_error(api::Error::kStopped));
  if (events_.on_fatal) events_.on_fatal(why);
}

}  // namespace quorate::server
