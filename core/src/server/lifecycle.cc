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

Compactor::Hooks compactor_hooks(Replica& replica) {
  const auto compact = [&replica](int64_t revision, UniqueFunction<void(bool)> done) {
    const api::CompactionRequest request{.revision = revision};
    auto shared = std::make_shared<UniqueFunction<void(bool)>>(std::move(done));
    auto error = replica.replication.proposals->propose(
        encode_entry(EntryKind::kCompaction, wire::encode_to_string(request),
                     auth::system_identity(replica.state.auth)),
        [shared](Outcome& outcome) {
          (*shared)(!outcome.error || *outcome.error == api::rpc_error(api::Error::kCompacted));
        });
    if (error) (*shared)(false);
  };
  const CompactionSamplesFile file(replica.env.runtime, replica.env.data_dir.member_directory(),
                                   replica.storage.metadata.node_id);
  return {[&replica] {
            return replica.replication.apply_queue->is_established_leader() &&
                   !replica.state.standby.is_standby();
          },
          [&replica] { return replica.state.store().revision(); }, compact,
          std::bind_front(&CompactionSamplesFile::load, file),
          std::bind_front(&CompactionSamplesFile::save, file)};
}

}  // namespace

Server::Server(NodeEnvironment environment, NodeOptions options, NodeEvents events)
    : events_(std::move(events)),
      replica_(environment, std::move(options)),
      context_(replica_, handler_table(), standby_),
      bootstrap_(replica_, [this] { return store_events(); }),
      repair_(replica_, context_.calls(),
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
      gate_(replica_, context_, repair_,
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
      peer_service_(replica_, context_, repair_, leases_) {}

// Whatever may hold a call goes first, since a call that ends uses the context.
Server::~Server() {
  peer_service_.responses().close();
  context_.lock_cleaner().close();
  standby_.close();
  context_.limits().drop_waiters();
  replica_.state.retire_store();
  context_.local_reads().drop_waiters();
  compactor_.reset();
  replica_.hub.reset();
  replica_.snapshots.reset();
  bootstrap_.cancel_join();
  replica_.replication.leader_client.reset();
  replica_.replication.cluster.reset();
  replica_.replication.pipeline.reset();
  replica_.replication.apply_queue.reset();
  replica_.replication.proposals.reset();
  replica_.replication.reads.reset();
}

Status Server::open() {
  if (Status s = bootstrap_.open(); !s.ok()) return s;
  return replica_.status.is_joining() ? Status() : finish_open();
}

Status Server::finish_open() {
  if (Status s = load_root_setup(replica_); !s.ok()) return s;
  // A member that has applied nothing may be about to get a standby's state from the leader.
  if (Status s = replica_.state.store().applied() ? standby_.check_options() : Status(); !s.ok()) return s;
  assemble();
  return {};
}

// Builds what runs on the state and the log that Bootstrap has recovered.
void Server::assemble() {
  const Runtime& runtime = replica_.env.runtime;
  const NodeOptions& options = replica_.env.options;
  context_.init_header();
  replica_.env.metrics->started_unix_ns = replica_.env.metrics->leader_since_unix_ns =
      runtime.executor->clock().unix_ns();
  watch::Options watch_options{.progress_interval_ns = options.watch_progress_interval_ns,
                               .max_response_bytes = options.max_request_bytes + (512u << 10),
                               .held_recent_bytes = options.budget.held_events(),
                               .piecewise_responses = context_.limits().piecewise_responses};
  replica_.hub = std::make_unique<watch::Hub>(runtime, replica_.state.store(), watch_options,
                                              [this](wire::Writer& out, int64_t revision) {
                                                context_.header().write(out, revision, context_.term());
                                              });
  assemble_pipeline();
  assemble_cluster();
  assemble_leases();
  repair_.assemble(bootstrap_.result().replay_until, bootstrap_.result().damaged_store);
  compactor_ = std::make_unique<Compactor>(*runtime.executor, options.compaction_mode,
                                           options.compaction_retention, compactor_hooks(replica_));
  standby_.update();
}

void Server::begin() {
  if (replica_.status.is_joining()) {
    return bootstrap_.join([this](const Status& status) {
      if (!status.ok()) return fatal(status.text());
      if (Status s = finish_open(); !s.ok()) return fatal(s.text());
      replica_.status.end_join();
      begin();
    });
  }
  replica_.replication.cluster->begin();
  repair_.ask_for_snapshot();
  replica_.replication.scheduler->schedule();
  gate_.catch_up();
  housekeeping();
  compactor_->start();
}

// ---- Stopping

void Server::drain(Task done) {
  drained_ = std::move(done);
  context_.lock_cleaner().drain();
  if (replica_.status.is_joining() || replica_.status.has_failed()) return finish_locks();
  if (!removed_) return transfer_leadership();
  // The others must hear from it that it knows, and its clients what was decided before.
  drain_timer_ =
      replica_.env.runtime.executor->at(removed_ns_ + kRemovedPatience, [this] { transfer_leadership(); });
}

// A leader transfers leadership first and serves until that is done, so that no election is needed.
void Server::transfer_leadership() {
  const MemberId target = replica_.replication.member_health->successor();
  const uint64_t deadline_ns = replica_.env.now_ns() + replica_.env.options.election_ms * 1'000'000;
  const bool moves =
      target && replica_.replication.cluster->transfer(target, deadline_ns, [this](bool) { finish_locks(); });
  if (!moves) finish_locks();
}

// The keys of the locks' waiters are removed by calls, so the member serves until that is done.
void Server::finish_locks() {
  const uint64_t now = replica_.env.now_ns();
  const uint64_t timeout_ns = removed_ ? 0 : 5 * kSecond;  // the others do not respond to a removed member
  context_.lock_cleaner().finish(replica_.status.has_failed() ? now : now + timeout_ns / 2,
                                 [this, deadline_ns = now + timeout_ns] { end_calls(deadline_ns); });
}

namespace {

// Closing the log drops the writes that wait for a worker thread, such as the last note. So `done` waits for
// them, but not beyond the deadline: the disk may hang.
void finish_log(Replica& replica, TimerId& timer, uint64_t deadline_ns, Task done) {
  // Seals the log's last batch, so that damage to it cannot look like a torn tail later.
  if (replica.storage.wal) replica.storage.wal->idle_mark();
  if (!replica.storage.wal || replica.status.is_joining() || replica.status.has_failed() ||
      replica.replication.cluster->alone() || replica.storage.wal->idle() ||
      replica.env.now_ns() >= deadline_ns)
    return replica.env.runtime.executor->post(std::move(done));
  timer = replica.env.runtime.executor->at(replica.env.now_ns() + kSecond / 1000,
                                           [&replica, &timer, deadline_ns, done = std::move(done)]() mutable {
                                             finish_log(replica, timer, deadline_ns, std::move(done));
                                           });
}

}  // namespace

void Server::end_calls(uint64_t deadline_ns) {
  replica_.status.begin_stop();
  permit_exit();
  if (!replica_.status.is_joining() && !replica_.status.has_failed() &&
      !replica_.replication.cluster->alone() && !replica_.replication.member_health->is_out_of_space())
    replica_.replication.vote_guard->persist();
  // Streams, locks and elections end now; other calls get their response.
  context_.calls().finish_if(
      [](const Call& call) {
        return call.method().kind != api::MethodKind::kUnary || call.method().work == api::Work::kComposite ||
               api::is_standby(call.method().id);
      },
      api::rpc_error(api::Error::kStopped));
  drain_timer_ = replica_.env.runtime.executor->at(deadline_ns, [this] {
    while (!context_.calls().empty())
      context_.calls().finish_if([](const Call&) { return true; }, api::rpc_error(api::Error::kStopped));
  });
  context_.calls().when_empty([this] {
    if (!drained_) return;
    replica_.env.runtime.executor->cancel(drain_timer_);
    finish_log(replica_, drain_timer_, replica_.env.now_ns() + kSecond, std::exchange(drained_, nullptr));
  });
}

Status Server::close() {
  replica_.status.begin_stop();
  permit_exit();
  context_.lock_cleaner().close();
  peer_service_.responses().close();
  monitor_.close();
  standby_.close();
  bootstrap_.cancel_join();
  if (replica_.replication.pipeline)
    replica_.replication.pipeline->stop(api::rpc_error(api::Error::kStopped));
  if (replica_.snapshots) replica_.snapshots->stop();
  if (replica_.replication.leader_client) replica_.replication.leader_client->stop();
  if (replica_.replication.cluster) replica_.replication.cluster->stop(api::rpc_error(api::Error::kStopped));
  if (leases_) leases_->stop();
  for (TimerId timer : {housekeeping_timer_, drain_timer_}) replica_.env.runtime.executor->cancel(timer);
  context_.calls().stop();
  gate_.close();
  compactor_.reset();
  replica_.hub.reset();
  Status status = replica_.state.has_store() ? replica_.state.store().close() : Status();
  repair_.close();
  replica_.snapshots.reset();
  replica_.storage.wal.reset();
  replica_.env.data_dir.close();
  return status;
}

}  // namespace server
}  // namespace quorate
