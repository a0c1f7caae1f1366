// Building a node, and stopping it.
#include "server/disk/compaction_samples.h"
#include "server/server.h"
#include "server/services/services.h"
#include "wire/codec.h"

namespace quorate {

using plugin::Status;

Status Node::start(NodeEnvironment environment, NodeOptions options, NodeEvents events,
                   std::unique_ptr<Node>* out) {
  auto server = std::make_unique<server::Server>(environment, std::move(options), std::move(events));
  if (Status status = server->open(); !status.ok()) return status;
  *out = std::move(server);
  return {};
}

namespace server {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;
// From a member's removal to its end.
constexpr uint64_t kRemovedPatience = kSecond / 2;

}  // namespace

Server::Server(NodeEnvironment environment, NodeOptions options, NodeEvents events)
    : events_(std::move(events)),
      env_(environment, std::move(options)),
      rpc_(env_, status_, state_, storage_, replication_, hub_, standby_, handler_table()),
      bootstrap_(env_, status_, state_, storage_, [this] { return store_events(); }),
      repair_(
          {env_, status_, state_, storage_.raft, storage_.wal, storage_.metadata, replication_.member_health,
           replication_.scheduler, replication_.leader_client, replication_.retention, replication_.pipeline,
           replication_.vote_guard, replication_.cluster, hub_},
          context_.calls(),
          {.store_events = [this] { return store_events(); },
           .on_installed =
               [this] {
                 on_members_changed();
                 on_auth_changed();
                 standby_.update();
                 wake_writers();
                 gate_.catch_up();  // clients may have seen more than the snapshot holds
                 context_.router().tick();
               },
           .on_fatal = [this](const std::string& why) { fatal(why); }}),
      gate_({env_, status_, state_, state_.tokens, storage_.raft, storage_.metadata,
             replication_.member_health, replication_.cluster, replication_.reads, replication_.proposals,
             replication_.apply_queue, bootstrap_.result()},
            context_, repair_,
            {.on_serving =
                 [this] {
                   if (events_.on_serving) events_.on_serving();
                 },
             .on_ready =
                 [this] {
                   if (Status s = standby_.check_options(); !s.ok()) return fatal(s.text());
                   if (events_.on_ready) events_.on_ready();
                 },
             .on_fatal = [this](const std::string& why) { fatal(why); }}),
      peer_service_(env_, state_, storage_, replication_, context_, repair_, leases_) {}

// A node ends in two orders, and neither is the reverse of its construction.
//
// close() is the orderly end. It stops each component, so that nothing new reaches the disk, and then closes
// the store before the log, which must still cover whatever the engine has not synced.
//
// The destructor must also work without close(). A call that is destroyed uses the context, and through it
// the other parts. So whatever may hold a call goes first, while those parts still exist.
Server::~Server() {
  peer_service_.responses().close();
  context_.lock_cleaner().close();
  standby_.close();
  context_.limits().drop_waiters();
  state_.retire_store();
  context_.local_reads().drop_waiters();
  compactor_.reset();
  hub_.reset();
  repair_.snapshots().reset();
  bootstrap_.cancel_join();
  replication_.leader_client.reset();
  replication_.cluster.reset();
  replication_.pipeline.reset();
  replication_.apply_queue.reset();
  replication_.proposals.reset();
  replication_.reads.reset();
}

Status Server::open() {
  if (Status s = bootstrap_.open(); !s.ok()) return s;
  return status_.is_joining() ? Status() : finish_open();
}

Status Server::finish_open() {
  if (Status s = load_root_setup(env_, status_); !s.ok()) return s;
  // A member that has applied nothing may be about to get a standby's state from the leader.
  if (Status s = state_.store().applied() ? standby_.check_options() : Status(); !s.ok()) return s;
  assemble();
  return {};
}

// Builds what runs on the state and the log that Bootstrap has recovered.
void Server::assemble() {
  const Runtime& runtime = env_.runtime;
  const NodeOptions& options = env_.options;
  rpc_.init_header(state_.membership);
  env_.metrics->started_unix_ns = env_.metrics->leader_since_unix_ns = runtime.executor->clock().unix_ns();
  watch::Options watch_options{.progress_interval_ns = options.watch_progress_interval_ns,
                               .max_response_bytes = options.max_request_bytes + (512u << 10),
                               .held_recent_bytes = options.budget.held_events(),
                               .piecewise_responses = context_.limits().piecewise_responses};
  hub_ = std::make_unique<watch::Hub>(runtime, state_.store(), watch_options,
                                      [this](wire::Writer& out, int64_t revision) {
                                        context_.header().write(out, revision, context_.term());
                                      });
  compacted_ = state_.store().compacted();
  assemble_pipeline();
  assemble_cluster();
  assemble_leases();
  repair_.assemble(bootstrap_.result().replay_until, bootstrap_.result().damaged_store);
  compactor_ = std::make_unique<Compactor>(*runtime.executor, options.compaction_mode,
                                           options.compaction_retention, compactor_hooks());
  standby_.update();
}

Compactor::Hooks Server::compactor_hooks() {
  const auto compact = [this](int64_t revision, UniqueFunction<void(bool)> done) {
    const api::CompactionRequest request{.revision = revision};
    auto shared = std::make_shared<UniqueFunction<void(bool)>>(std::move(done));
    auto error = replication_.proposals->propose(
        encode_entry(EntryKind::kCompaction, wire::encode_to_string(request),
                     auth::system_identity(state_.auth)),
        [shared](Outcome& outcome) {
          (*shared)(!outcome.error || *outcome.error == api::rpc_error(api::Error::kCompacted));
        });
    if (error) (*shared)(false);
  };
  const CompactionSamplesFile file(env_.runtime, env_.data_dir.member_directory(), storage_.metadata.node_id);
  return {
      [this] { return replication_.apply_queue->is_established_leader() && !state_.standby.is_standby(); },
      [this] { return state_.store().revision(); }, compact,
      std::bind_front(&CompactionSamplesFile::load, file),
      std::bind_front(&CompactionSamplesFile::save, file)};
}

void Server::begin() {
  if (status_.is_joining()) {
    return bootstrap_.join([this](const Status& status) {
      if (!status.ok()) return fatal(status.text());
      if (Status s = finish_open(); !s.ok()) return fatal(s.text());
      status_.end_join();
      begin();
    });
  }
  replication_.cluster->begin();
  repair_.ask_for_snapshot();
  replication_.scheduler->schedule();
  gate_.catch_up();
  housekeeping();
  compactor_->start();
}

// ---- Stopping

void Server::drain(Task done) {
  drained_ = std::move(done);
  context_.lock_cleaner().drain();
  if (status_.is_joining() || status_.has_failed()) return finish_locks();
  if (!removed_) return transfer_leadership();
  // The others must hear from it that it knows, and its clients what was decided before.
  drain_timer_ = env_.runtime.executor->at(removed_ns_ + kRemovedPatience, [this] { transfer_leadership(); });
}

// A leader transfers leadership first and serves until that is done, so that no election is needed.
void Server::transfer_leadership() {
  const MemberId target = replication_.member_health->successor();
  const uint64_t deadline_ns = env_.now_ns() + env_.options.election_ms * 1'000'000;
  const bool moves =
      target && replication_.cluster->transfer(target, deadline_ns, [this](bool) { finish_locks(); });
  if (!moves) finish_locks();
}

// The keys of the locks' waiters are removed by calls, so the member serves until that is done.
void Server::finish_locks() {
  const uint64_t now = env_.now_ns();
  const uint64_t timeout_ns = removed_ ? 0 : 5 * kSecond;  // the others do not respond to a removed member
  context_.lock_cleaner().finish(status_.has_failed() ? now : now + timeout_ns / 2,
                                 [this, deadline_ns = now + timeout_ns] { end_calls(deadline_ns); });
}

// Closing the log drops the writes that wait for a worker thread, such as the last note. So `done` waits for
// them, but not beyond the deadline: the disk may hang.
void Server::finish_log(uint64_t deadline_ns, Task done) {
  // Seals the log's last batch, so that damage to it cannot look like a torn tail later.
  if (storage_.wal) storage_.wal->idle_mark();
  if (!storage_.wal || status_.is_joining() || status_.has_failed() || replication_.cluster->alone() ||
      storage_.wal->idle() || env_.now_ns() >= deadline_ns)
    return env_.runtime.executor->post(std::move(done));
  drain_timer_ = env_.runtime.executor->at(
      env_.now_ns() + kSecond / 1000,
      [this, deadline_ns, done = std::move(done)]() mutable { finish_log(deadline_ns, std::move(done)); });
}

void Server::end_calls(uint64_t deadline_ns) {
  status_.begin_stop();
  permit_exit();
  if (!status_.is_joining() && !status_.has_failed() && !replication_.cluster->alone() &&
      !replication_.member_health->is_out_of_space())
    replication_.vote_guard->persist();
  // Streams, locks and elections end now; other calls get their response.
  context_.calls().finish_if([](const Call& call) { return call.method().at_stop == api::AtStop::kEnds; },
                             api::rpc_error(api::Error::kStopped));
  drain_timer_ = env_.runtime.executor->at(deadline_ns, [this] {
    while (!context_.calls().empty())
      context_.calls().finish_if([](const Call&) { return true; }, api::rpc_error(api::Error::kStopped));
  });
  context_.calls().when_empty([this] {
    if (!drained_) return;
    env_.runtime.executor->cancel(drain_timer_);
    context_.timing().close();
    finish_log(env_.now_ns() + kSecond, std::exchange(drained_, nullptr));
  });
}

Status Server::close() {
  status_.begin_stop();
  permit_exit();
  context_.lock_cleaner().close();
  peer_service_.responses().close();
  monitor_.close();
  context_.timing().close();
  standby_.close();
  bootstrap_.cancel_join();
  if (replication_.pipeline) replication_.pipeline->stop(api::rpc_error(api::Error::kStopped));
  if (repair_.snapshots()) repair_.snapshots()->stop();
  if (replication_.leader_client) replication_.leader_client->stop();
  if (replication_.cluster) replication_.cluster->stop(api::rpc_error(api::Error::kStopped));
  if (leases_) leases_->stop();
  for (TimerId timer : {housekeeping_timer_, drain_timer_}) env_.runtime.executor->cancel(timer);
  context_.calls().stop();
  gate_.close();
  compactor_.reset();
  hub_.reset();
  Status status = state_.has_store() ? state_.store().close() : Status();
  repair_.close();
  repair_.snapshots().reset();
  storage_.wal.reset();
  env_.data_dir.close();
  return status;
}

}  // namespace server
}  // namespace quorate
