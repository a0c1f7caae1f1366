// Builds the components of replication, each after those that it uses, and connects their events.
#include "server/disk/twin_marker.h"
#include "server/rpc/relay.h"
#include "server/server.h"

namespace quorate::server {

void Server::assemble_pipeline() {
  Replication& r = replication_;
  r.scheduler = std::make_unique<Scheduler>(*env_.runtime.executor, [&r] { r.pipeline->turn(*r.cluster); });
  r.times = std::make_unique<LogTimes>(*env_.stopwatch());
  r.reads = std::make_unique<ReadBarriers>(ReadBarriers::Parts{*r.scheduler, *storage_.raft, *env_.metrics,
                                                               *env_.stopwatch(), env_.request_timeout_ns()});
  r.appender = std::make_unique<LogAppender>(
      LogAppender::Parts{.scheduler = *r.scheduler,
                         .log = env_.runtime.log,
                         .raft = *storage_.raft,
                         .wal = *storage_.wal,
                         .times = *r.times,
                         .has_clients = [this] { return !context_.calls().empty(); },
                         .on_base_durable = [this] { repair_.on_base(); },
                         .on_fatal = [this](const std::string& why) { fatal(why); }});
  const auto is_connected = [&r](MemberId member) { return r.cluster->connected_since_ns(member) != 0; };
  const auto call_member = [&r](plugin::Lane lane, MemberId member, std::string_view method,
                                plugin::Buffer request, uint64_t deadline_ns, peer::Reply done) {
    if (r.cluster->peers() == nullptr) return done(api::rpc_error(api::Error::kNoLeader), {});
    r.cluster->peers()->call_on(lane, member, method, std::move(request), deadline_ns, std::move(done));
  };
  r.leader_client = std::make_unique<LeaderClient>(
      LeaderClient::Parts{*env_.runtime.executor, *storage_.raft, is_connected, call_member,
                          std::bind_front(&PeerService::serve_as_leader, &peer_service_)});
  r.member_health = std::make_unique<MemberHealth>(
      MemberHealth::Parts{env_.runtime.executor->clock(), env_.options, *storage_.raft, state_, *storage_.wal,
                          *r.appender, repair_.snapshots(), is_connected, env_.host.stuck_read_ns},
      DiskHealth(env_.runtime.log, env_.options.election_ms * 1'000'000, env_.data_dir.wal_directory(),
                 env_.options.data_directory));
  uint32_t first_request = 0;
  env_.runtime.random->fill(&first_request, sizeof first_request);
  const auto authorize = [this](const EntryView& entry) { return context_.authorizer().check_entry(entry); };
  r.proposals = std::make_unique<Proposals>(Proposals::Parts{
      .scheduler = *r.scheduler,
      .raft = *storage_.raft,
      .health = *r.member_health,
      .leader = *r.leader_client,
      .max_queued_bytes = env_.options.budget.proposals(),
      .timeout_ns = env_.request_timeout_ns(),
      .first_request = uint64_t{first_request} << 24,
      .authorize = [this, authorize](const plugin::Buffer& entry) {
        const std::optional<EntryView> view = state_.auth.enabled() ? decode_entry(entry) : std::nullopt;
        return view ? authorize(*view) : std::nullopt;
      }});
  r.forwarded = std::make_unique<ForwardedProposals>(
      ForwardedProposals::Parts{*r.scheduler, *storage_.raft, *r.proposals, authorize});
  // Writers cannot spare CPU time for both a list and a compaction's merges.
  const auto has_long_reads = [this] {
    return state_.store().has_running_reads() && !state_.store().is_compacting();
  };
  r.apply_queue = std::make_unique<ApplyQueue>(
      ApplyQueue::Parts{*r.scheduler, env_.runtime.log, *storage_.raft, *r.member_health, *r.proposals,
                        *r.reads, state_, env_.slow_log, *r.times, *env_.metrics, has_long_reads},
      apply_events());
  r.retention = std::make_unique<LogRetention>(
      env_.runtime, *storage_.raft, *storage_.wal, env_.options.budget.lagging_log(),
      LogRetention::Hooks{
          .max_bytes =
              [this] { return std::max(env_.options.retained_log_bytes, state_.store().logical_size()); },
          .store_bytes = [this] { return state_.store().logical_size(); },
          .out_of_space = [&r] { return r.member_health->is_out_of_space(); },
          .on_fed = [&r] { r.scheduler->schedule(); }});
  r.pipeline = std::make_unique<Pipeline>(Pipeline::Parts{.runtime = env_.runtime,
                                                          .scheduler = *r.scheduler,
                                                          .reads = *r.reads,
                                                          .appender = *r.appender,
                                                          .health = *r.member_health,
                                                          .proposals = *r.proposals,
                                                          .apply_queue = *r.apply_queue,
                                                          .retention = *r.retention,
                                                          .raft = *storage_.raft,
                                                          .budget = env_.options.budget},
                                          pipeline_events());
}

void Server::assemble_cluster() {
  Replication& r = replication_;
  // A copy of the log matters only if other members rely on what it acknowledged, and it is not known to be
  // lost.
  const bool copy_matters = state_.membership.members().size() > 1 && storage_.metadata.config != kRelearns;
  r.stamp = std::make_unique<Stamp>(env_.runtime, env_.data_dir.wal_directory(), copy_matters);
  r.vote_guard = std::make_unique<VoteGuard>(
      VoteGuard::Parts{.clock = env_.runtime.executor->clock(),
                       .log = env_.runtime.log,
                       .raft = *storage_.raft,
                       .membership = state_.membership,
                       .leader = *r.leader_client,
                       .election_ns = env_.options.election_ms * 1'000'000,
                       .log_is_copy = r.stamp->is_copy(),
                       .found_with_majority = env_.options.found_with_majority,
                       .store_note = std::bind_front(&PeerService::store_note, &peer_service_)},
      storage_.metadata.config);
  r.removal = std::make_unique<RemovalDetector>(
      RemovalDetector::Parts{env_.runtime.executor->clock(), env_.runtime.log, *storage_.raft,
                             state_.membership, [this] { on_removed(); }});
  Cluster::Hooks hooks = peer_service_.cluster_hooks();
  hooks.on_fatal = [this](const std::string& why) { fatal(why); };
  hooks.is_busy = [this] { return repair_.snapshots()->pinned() != Index(UINT64_MAX) || standby_.is_busy(); };
  const auto twin_marker = std::make_shared<TwinMarker>(env_.runtime, env_.data_dir);
  hooks.on_copy = [twin_marker](bool is_copy) { twin_marker->set(is_copy); };
  r.cluster = std::make_unique<Cluster>(Cluster::Parts{.runtime = env_.runtime,
                                                       .dialer = env_.host.dialer,
                                                       .raft = *storage_.raft,
                                                       .scheduler = *r.scheduler,
                                                       .health = *r.member_health,
                                                       .forwarded = *r.forwarded,
                                                       .apply_queue = *r.apply_queue,
                                                       .votes = *r.vote_guard,
                                                       .removal = *r.removal,
                                                       .pipeline = *r.pipeline,
                                                       .wal = *storage_.wal,
                                                       .membership = state_.membership,
                                                       .options = env_.options,
                                                       .metrics = *env_.metrics,
                                                       .node_id = storage_.metadata.node_id,
                                                       .is_copy = twin_marker->is_set()},
                                        std::move(hooks));
}

void Server::assemble_leases() {
  Replication& r = replication_;
  const auto authorize = [this](const AskCall& call, ReadBarriers::Done done) {
    if (!state_.auth.enabled()) return done(std::nullopt);
    const api::LeaseKeepAliveRequest request{.ID = static_cast<lease::LeaseId>(call.number)};
    check_caller(context_, call, api::MethodId::kLeaseKeepAlive, wire::encode_to_buffer(request),
                 std::move(done));
  };
  leases_ = std::make_unique<LeaseKeeper>(
      LeaseKeeper::Parts{*env_.runtime.executor, state_.lessor, *r.member_health, *r.proposals, *r.reads,
                         *r.apply_queue, state_.auth, state_.standby, state_.alarms, status_, *env_.metrics,
                         authorize},
      LeaseCheckpointer::Parts{*r.scheduler, state_.lessor, *r.proposals, status_,
                               env_.options.lease_checkpoint_interval_ns, started_ns_});
}

}  // namespace quorate::server
