// Builds the components of replication, each after those that it uses, and connects their events.
#include "server/disk/twin_marker.h"
#include "server/rpc/relay.h"
#include "server/server.h"

namespace quorate::server {

void Server::assemble_pipeline() {
  Replica& r = replica_;
  r.replication.scheduler = std::make_unique<Scheduler>(
      *r.env.runtime.executor, [&r] { r.replication.pipeline->turn(*r.replication.cluster); });
  r.replication.reads = std::make_unique<ReadBarriers>(ReadBarriers::Parts{
      *r.replication.scheduler, *r.storage.raft, *r.env.metrics, r.env.request_timeout_ns()});
  r.replication.appender = std::make_unique<LogAppender>(
      LogAppender::Parts{.scheduler = *r.replication.scheduler,
                         .log = r.env.runtime.log,
                         .raft = *r.storage.raft,
                         .wal = *r.storage.wal,
                         .has_clients = [this] { return !context_.calls().empty(); },
                         .on_base_durable = [this] { repair_.on_base(); },
                         .on_fatal = [this](const std::string& why) { fatal(why); }});
  const auto is_connected = [&r](MemberId member) {
    return r.replication.cluster->connected_since_ns(member) != 0;
  };
  const auto call_member = [&r](plugin::Lane lane, MemberId member, std::string_view method,
                                plugin::Buffer request, uint64_t deadline_ns, peer::Reply done) {
    if (r.replication.cluster->peers() == nullptr) return done(api::rpc_error(api::Error::kNoLeader), {});
    r.replication.cluster->peers()->call_on(lane, member, method, std::move(request), deadline_ns,
                                            std::move(done));
  };
  r.replication.leader_client = std::make_unique<LeaderClient>(
      LeaderClient::Parts{*r.env.runtime.executor, *r.storage.raft, is_connected, call_member,
                          std::bind_front(&PeerService::answer_as_leader, &peer_service_)});
  r.replication.member_health = std::make_unique<MemberHealth>(
      MemberHealth::Parts{r.env.runtime.executor->clock(), r.env.options, *r.storage.raft, r.state,
                          *r.storage.wal, *r.replication.appender, r.snapshots, is_connected,
                          r.env.host.stuck_read_ns},
      DiskHealth(r.env.runtime.log, r.env.options.election_ms * 1'000'000, r.env.data_dir.wal_directory(),
                 r.env.options.data_directory));
  uint32_t first_request = 0;
  r.env.runtime.random->fill(&first_request, sizeof first_request);
  const auto authorize = [this](const EntryView& entry) { return context_.authorizer().check_entry(entry); };
  r.replication.proposals = std::make_unique<Proposals>(Proposals::Parts{
      .scheduler = *r.replication.scheduler,
      .raft = *r.storage.raft,
      .health = *r.replication.member_health,
      .leader = *r.replication.leader_client,
      .max_queued_bytes = r.env.options.budget.proposals(),
      .timeout_ns = r.env.request_timeout_ns(),
      .first_request = uint64_t{first_request} << 24,
      .authorize = [&r, authorize](const plugin::Buffer& entry) {
        const std::optional<EntryView> view = r.state.auth.enabled() ? decode_entry(entry) : std::nullopt;
        return view ? authorize(*view) : std::nullopt;
      }});
  r.replication.forwarded = std::make_unique<ForwardedProposals>(ForwardedProposals::Parts{
      *r.replication.scheduler, *r.storage.raft, *r.replication.proposals, authorize});
  r.replication.apply_queue = std::make_unique<ApplyQueue>(
      ApplyQueue::Parts{*r.replication.scheduler, r.env.runtime.log, *r.storage.raft,
                        *r.replication.member_health, *r.replication.proposals, *r.replication.reads, r.state,
                        r.env.slow_log, *r.env.metrics},
      apply_events());
  r.replication.retention = std::make_unique<LogRetention>(
      r.env.runtime, *r.storage.raft, *r.storage.wal, r.env.options.budget.lagging_log(),
      LogRetention::Hooks{
          .max_bytes =
              [&r] { return std::max(r.env.options.retained_log_bytes, r.state.store().logical_size()); },
          .store_bytes = [&r] { return r.state.store().logical_size(); },
          .out_of_space = [&r] { return r.replication.member_health->is_out_of_space(); },
          .on_fed = [&r] { r.replication.scheduler->schedule(); }});
  r.replication.pipeline =
      std::make_unique<Pipeline>(Pipeline::Parts{.runtime = r.env.runtime,
                                                 .scheduler = *r.replication.scheduler,
                                                 .reads = *r.replication.reads,
                                                 .appender = *r.replication.appender,
                                                 .health = *r.replication.member_health,
                                                 .proposals = *r.replication.proposals,
                                                 .apply_queue = *r.replication.apply_queue,
                                                 .retention = *r.replication.retention,
                                                 .raft = *r.storage.raft,
                                                 .budget = r.env.options.budget},
                                 pipeline_events());
}

void Server::assemble_cluster() {
  Replica& r = replica_;
  // A copy of the log matters only if other members rely on what it acknowledged, and it is not known to be
  // lost.
  const bool copy_matters = r.state.membership.members().size() > 1 && r.storage.metadata.config != kRelearns;
  r.replication.stamp = std::make_unique<Stamp>(r.env.runtime, r.env.data_dir.wal_directory(), copy_matters);
  r.replication.vote_guard = std::make_unique<VoteGuard>(
      VoteGuard::Parts{.clock = r.env.runtime.executor->clock(),
                       .log = r.env.runtime.log,
                       .raft = *r.storage.raft,
                       .membership = r.state.membership,
                       .leader = *r.replication.leader_client,
                       .election_ns = r.env.options.election_ms * 1'000'000,
                       .log_is_copy = r.replication.stamp->is_copy(),
                       .store_note = std::bind_front(&PeerService::store_note, &peer_service_)},
      r.storage.metadata.config);
  r.replication.removal = std::make_unique<RemovalDetector>(
      RemovalDetector::Parts{r.env.runtime.executor->clock(), r.env.runtime.log, *r.storage.raft,
                             r.state.membership, [this] { on_removed(); }});
  Cluster::Hooks hooks = peer_service_.cluster_hooks();
  hooks.on_fatal = [this](const std::string& why) { fatal(why); };
  hooks.is_busy = [this] { return replica_.snapshots->pinned() != Index(UINT64_MAX) || standby_.is_busy(); };
  const auto twin_marker = std::make_shared<TwinMarker>(r.env.runtime, r.env.data_dir);
  hooks.on_copy = [twin_marker](bool is_copy) { twin_marker->set(is_copy); };
  r.replication.cluster = std::make_unique<Cluster>(Cluster::Parts{.runtime = r.env.runtime,
                                                                   .dialer = r.env.host.dialer,
                                                                   .raft = *r.storage.raft,
                                                                   .scheduler = *r.replication.scheduler,
                                                                   .health = *r.replication.member_health,
                                                                   .forwarded = *r.replication.forwarded,
                                                                   .apply_queue = *r.replication.apply_queue,
                                                                   .votes = *r.replication.vote_guard,
                                                                   .removal = *r.replication.removal,
                                                                   .pipeline = *r.replication.pipeline,
                                                                   .wal = *r.storage.wal,
                                                                   .membership = r.state.membership,
                                                                   .options = r.env.options,
                                                                   .metrics = *r.env.metrics,
                                                                   .node_id = r.storage.metadata.node_id,
                                                                   .is_copy = twin_marker->is_set()},
                                                    std::move(hooks));
}

void Server::assemble_leases() {
  Replica& r = replica_;
  const auto authorize = [this](const AskCall& call, ReadBarriers::Done done) {
    if (!replica_.state.auth.enabled()) return done(std::nullopt);
    const api::LeaseKeepAliveRequest request{.ID = static_cast<lease::LeaseId>(call.number)};
    check_caller(context_, call, api::MethodId::kLeaseKeepAlive, wire::encode_to_buffer(request),
                 std::move(done));
  };
  const auto check_versions = [this] {
    return context_.admin().require_protocol(peer::kLeaseCheckpointVersion, "lease checkpoints");
  };
  leases_ = std::make_unique<LeaseKeeper>(
      LeaseKeeper::Parts{*r.env.runtime.executor, r.state.lessor, *r.replication.member_health,
                         *r.replication.proposals, *r.replication.reads, *r.replication.apply_queue,
                         r.state.auth, r.state.standby, r.status, *r.env.metrics, authorize},
      LeaseCheckpointer::Parts{*r.replication.scheduler, r.env.runtime.log, r.state.lessor,
                               *r.replication.proposals, r.status, r.env.options.lease_checkpoint_interval_ns,
                               started_ns_, check_versions});
}

}  // namespace quorate::server
