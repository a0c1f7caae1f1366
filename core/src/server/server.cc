// Calls, timers, and what the node does by itself. Starting and stopping: lifecycle.cc.
#include "server/server.h"
#include "server/rpc/relay.h"
#include "server/state/members_record.h"

#include <algorithm>

#include "base/assert.h"
#include "peer/methods.h"
#include "wire/primitive.h"

namespace quorate::server {

using plugin::Status;

namespace {

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kHousekeeping = 500 * kMillisecond;  // etcd's own sweep of leases
// How long a member that has just come waits for a leader before it reads what it has; etcd's default, too.
constexpr uint64_t kEarlyPatience = 5'000 * kMillisecond;
constexpr size_t kRevokesPerSweep = 500;  // 1000 a second

// To a watch: what this member tells comes late, or never, once the others have compacted it.
api::RpcError behind() {
  return {api::GrpcCode::kUnavailable, "etcdserver: this member is behind its cluster"};
}

// What etcd holds against --max-request-bytes is what it would propose: the request as one field of a message
// whose other field holds an id, which begins with the last bytes of the member's.
uint64_t proposed_size(size_t request, uint64_t member) {
  const size_t id = wire::varint_field_size(1, member << 48 | uint64_t{1} << 47);
  return wire::bytes_field_size(100, id) + wire::bytes_field_size(4, request);
}

void end_all(OpenList& calls, api::MethodId method, const api::RpcError& error) {
  std::vector<plugin::Ref<Call>> found;
  for (Call& call : calls) {
    if (call.method().id == method) found.push_back(plugin::Ref<Call>::share(&call));
  }
  for (auto& call : found) call->finish(error);
}
}  // namespace

// ---- Calls
// -----------------------------------------------------------------------------------------------------------

std::optional<api::RpcError> Server::refusal(const plugin::CallInfo& info, const api::Method* method,
                                             bool for_peers) const {
  if (method == nullptr) return api::unknown_method({info.method.chars(), info.method.size});
  for (const plugin::Header& h : info.metadata) {
    const std::string_view name(h.name.chars(), h.name.size), value(h.value.chars(), h.value.size);
    if (name == "client-api-version" && !wire::valid_utf8(value))
      return api::rpc_error(api::Error::kInvalidClientAPIVersion);
    // As long as the streams that are open wait for one: an election, or this member's start, is soon over.
    if (name == "hasleader" && value == "true" && cluster_->leaderless())
      return api::rpc_error(api::Error::kNoLeader);
  }
  if (!for_peers && !state_is_good() && !served_when_corrupt(method->id))
    return api::rpc_error(api::Error::kCorrupt);
  if (!for_peers && method->on_learner == api::OnLearner::kNo && is_learner())
    return api::rpc_error(api::Error::kNotSupportedForLearner);
  if (method->id == api::MethodId::kWatch && must_relay()) return behind();
  if (method->kind == api::MethodKind::kUnary && handler_of(method->id) == nullptr)
    return api::unimplemented(std::string("method ") + std::string(method->name()) + " not implemented");
  return std::nullopt;
}

void Server::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                     plugin::StreamReader** out) noexcept {
  const std::string_view path(info.method.chars(), info.method.size);
  auto refuse = [&](const api::RpcError& error) {
    writer->finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
  };
  // Of a call that its client gives up at once nothing may come to pass; the clock stands while a turn lasts.
  constexpr uint64_t kLeastTime = 1000;  // ns
  if (info.deadline_ns != 0 && info.deadline_ns <= now_ns() + kLeastTime)
    return refuse(api::context_deadline_exceeded());
  if (stopping_ || failed_) return refuse(api::rpc_error(api::Error::kStopped));
  if (joining_)
    return refuse({api::GrpcCode::kUnavailable, "etcdserver: this member is joining its cluster"});
  // What clients may call is not served to whoever reaches the peers' port, which may be guarded in another
  // way; but for the list of members, from which a new one learns who it is.
  const bool for_peers =
      info.connection != nullptr && info.connection->info().role == plugin::ListenerRole::kPeer;
  if (for_peers && path.starts_with(peer::kServicePrefix)) return cluster_->on_call(info, writer, out);
  const api::Method* method = api::find_method(path);
  if (for_peers && method != nullptr && method->id != api::MethodId::kClusterMemberList) method = nullptr;
  if (auto error = refusal(info, method, for_peers)) return refuse(*error);
  if (method->kind == api::MethodKind::kUnary) {
    *out = new UnaryCall(*this, *method, info, writer);
    return;
  }
  *out = make_stream(*this, *method, info, writer);
  if (*out == nullptr)
    refuse(api::unimplemented(std::string("method ") + std::string(method->name()) + " not implemented"));
}

void Server::dispatch(plugin::Ref<UnaryCall> call) {
  if (stopping_ || failed_) return call->finish(api::rpc_error(api::Error::kStopped));
  Handler handler = handler_of(call->method().id);
  handler(*this, std::move(call));
}

void Server::call_began(Call& call) {
  open_calls_.push_back(call);
  if (call.deadline_ns() != 0) watch_deadline(call);
}

void Server::watch_deadline(Call& call) {
  deadlines_.insert(deadlines_.end(), call);  // where nearly all belong
  arm_deadlines();
}

// The end of a drain. The log's last batch is sealed, so that damage to it cannot look like a torn tail
// later.
void Server::call_ended() {
  if (!stopping_ || !open_calls_.empty() || !drained_) return;
  if (wal_) wal_->idle_mark();
  environment_.runtime.executor->post(std::exchange(drained_, nullptr));
}

// One timer for all: at the nearest deadline, but not finer than ten milliseconds, since nearly every call
// ends long before its time and re-arming for each would cost more than the call.
void Server::arm_deadlines() {
  if (deadlines_.empty()) return;
  const uint64_t nearest = deadlines_.begin()->deadline_ns();
  if (deadline_timer_ != 0 && deadline_armed_ns_ <= nearest + 10 * kMillisecond) return;
  if (deadline_timer_ != 0) environment_.runtime.executor->cancel(deadline_timer_);
  deadline_armed_ns_ = nearest;
  deadline_timer_ = environment_.runtime.executor->at(nearest, [this] {
    deadline_timer_ = 0;
    expire_deadlines();
  });
}

void Server::expire_deadlines() {
  const uint64_t now = now_ns();
  while (!deadlines_.empty() && deadlines_.begin()->deadline_ns() <= now) deadlines_.begin()->expire();
  arm_deadlines();
}

void Server::propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call,
                     UniqueFunction<void(UnaryCall&, Outcome&)> answer) {
  if (proposed_size(request.size(), member_id()) > options_.max_request_bytes)
    return call->finish(api::rpc_error(api::Error::kRequestTooLarge));
  if (must_relay()) return relay(*this, std::move(call));
  if (const auto busy = pipeline_->refusal();
      busy && *busy == api::rpc_error(api::Error::kRequestTooManyRequests)) {
    // The engine is behind. It mostly catches up soon.
    return call->wait_for_room(
        0,
        [this, kind, request = std::move(request), call, answer = std::move(answer)]() mutable {
          propose(kind, std::move(request), std::move(call), std::move(answer));
        },
        *busy);
  }
  call->await_outcome(std::move(answer));
  auto error = pipeline_->propose(encode_entry(kind, {request.chars(), request.size()}),
                                  [call](Outcome& outcome) { call->on_outcome(outcome); }, false,
                                  {call.get(), &call->writer(), call->connection(), call->message().data()});
  if (!error) return;
  Outcome refused{.error = std::move(error)};
  call->on_outcome(refused);
}

void Server::propose(EntryKind kind, plugin::Ref<UnaryCall> call,
                     UniqueFunction<void(UnaryCall&, Outcome&)> answer) {
  plugin::Buffer request = call->message();
  propose(kind, std::move(request), std::move(call), std::move(answer));
}

void Server::read_barrier(plugin::Ref<UnaryCall> call, UniqueFunction<void(UnaryCall&)> read) {
  if (is_learner()) return call->finish(api::rpc_error(api::Error::kNotSupportedForLearner));
  if (must_relay()) return relay(*this, std::move(call));
  pipeline_->read_index(
      [call = std::move(call), read = std::move(read)](const std::optional<api::RpcError>& error) mutable {
        if (call->ended()) return;
        if (error) return call->finish(*error);
        read(*call);
      });
}

void Server::read_local(plugin::Ref<UnaryCall> call, UniqueFunction<void(UnaryCall&)> read) {
  if (reads_locally_) return read(*call);
  when_caught_up(
      [call = std::move(call), read = std::move(read)](const std::optional<api::RpcError>& error) mutable {
        if (call->ended()) return;
        if (error) return call->finish(*error);
        read(*call);
      });
}

// ---- Space
// -----------------------------------------------------------------------------------------------------------

int64_t Server::quota() const {
  return options_.quota_bytes == 0 ? kDefaultQuotaBytes : options_.quota_bytes;
}

// What the engine has on the disk, and what it has been promised and not written yet.
uint64_t Server::disk_size() const { return store_->disk_size() + store_->retained_bytes(); }

uint64_t Server::quota_used() const {
  if (!engine_is_volatile()) return store_->logical_size();
  // The log is never cut then: it is what fills the disk, whatever is deleted. Its full segments count.
  const uint64_t log = (wal_->stats().segments - 1) * options_.wal_segment_bytes;
  return std::max(store_->logical_size(), log);
}

bool Server::lacks_snapshot_room() const {
  const Index index = snapshots_->no_room_for();
  return index > store_->applied() || (index != Index() && raft_->rebuilding());
}

// For want of space, or of a snapshot that is on its way, this member does not learn what is committed, and
// another one leads.
bool Server::must_relay() const {
  const bool is_behind = lacks_snapshot_room() || (snapshots_ && snapshots_->fetching());
  return pipeline_->cannot_follow() || (is_behind && raft_->leader() && !raft_->is_leader());
}

bool Server::within_quota(uint64_t cost) {
  if (quota() < 0 || static_cast<int64_t>(quota_used() + cost) < quota()) return true;
  // Every member refuses from here on, once the alarm is applied; only deletes and compaction make room.
  const Alarms::Alarm alarm{membership_.self, api::AlarmType::kNoSpace};
  if (!alarms_.has(alarm) && !alarm_proposed_) {
    const api::AlarmRequest request{
        .action = api::AlarmRequest::AlarmAction::kActivate, .memberID = alarm.member, .alarm = alarm.type};
    alarm_proposed_ = true;
    auto error = pipeline_->propose(encode_entry(EntryKind::kAlarm, wire::encode_to_string(request)),
                                    [this](Outcome&) { alarm_proposed_ = false; });
    if (error) alarm_proposed_ = false;
  }
  return false;
}

// Members may have different quotas: what another one let in may be too much for this one. As in etcd, the
// smallest holds for all.
void Server::check_quota(const raft::Entry& applied) {
  const auto used = static_cast<int64_t>(quota_used());
  if (quota() < 0 || used < quota() || !caught_up_ || alarms_.active(api::AlarmType::kNoSpace)) return;
  const auto entry =
      applied.type == raft::EntryType::kNormal ? decode_entry(applied.data) : std::optional<EntryView>();
  if (!entry) return;
  wire::Arena arena;
  api::TxnRequest txn;
  const bool is_write =
      entry->kind == EntryKind::kPut || entry->kind == EntryKind::kLeaseGrant ||
      (entry->kind == EntryKind::kTxn &&
       wire::decode(&txn, entry->request, arena) == wire::DecodeError::kNone && cost(txn) > 0);
  if (is_write) (void)within_quota(0);
}

// ---- By itself
// ---------------------------------------------------------------------------------------------------------

void Server::begin() {
  if (joining_) return join();
  last_housekeeping_ns_ = now_ns();
  cluster_->begin();
  ask_for_snapshot();
  pipeline_->schedule();
  catch_up();
  housekeeping();
  compactor_->start();
}

// The node serves once it has seen everything that was ever acknowledged (a read index of this boot is
// applied) and the cluster knows its name and URLs.
void Server::catch_up() {
  caught_up_ = reads_locally_ = false;
  arm_early_timer();
  first_read(++catching_up_);
}

// After a crash the engine is behind the log. What follows there may have been answered, and without a leader
// nobody says how much of it is committed.
bool Server::may_lack_writes() const {
  const raft::RaftLog& log = raft_->log();
  if (store_->applied() < log.base().index) return true;
  for (Index i = store_->applied() + 1; i <= log.last().index; i = i + 1) {
    const raft::Entry& entry = log.at(i);
    if (entry.type != raft::EntryType::kNormal) continue;
    const std::optional<EntryView> view = decode_entry(entry.data);
    if (view && view->kind <= EntryKind::kLeaseRevoke) return true;
  }
  return false;
}

// Who has no leader serves what it has after a while, unless that may be older than what it had before. Who
// has lost its log has nothing.
void Server::arm_early_timer() {
  Executor& executor = *environment_.runtime.executor;
  executor.cancel(early_timer_);
  early_timer_ = executor.at(now_ns() + kEarlyPatience, [this] {
    early_timer_ = 0;
    // They came before it was known that so much is missing.
    if (must_relay()) end_all(open_calls_, api::MethodId::kWatch, behind());
    // Those who know other members had better spare one that has a leader and much to apply, or that is cut
    // off from where there may be one: as long as nobody is let in, client libraries use the others.
    if (must_relay() || (!raft_->leader() && !cluster_->others_may_lead())) let_clients_in();
    reads_locally_ = metadata_.config != kRelearns && !may_lack_writes();
    answer_early_reads(reads_locally_ ? std::nullopt : std::optional(api::rpc_error(api::Error::kNoLeader)));
    if (!reads_locally_ || !serving_) arm_early_timer();
  });
}

void Server::let_clients_in() {
  if (!std::exchange(serving_, true) && events_.on_serving) events_.on_serving();
}

void Server::first_read(uint64_t attempt) {
  pipeline_->read_index([this, attempt](const std::optional<api::RpcError>& error) {
    if (stopping_ || failed_ || attempt != catching_up_) return;
    if (error) return first_read(attempt);
    if (cluster_->alone()) return on_caught_up();
    // Its log may be of another history that has the same terms and indexes. Equal hashes show that it is
    // not.
    pipeline_->when_applied(pipeline_->applied(), [this, attempt] {
      self_check_->compare_now(pipeline_->applied(), store_->state_hash(), now_ns(), [this, attempt] {
        if (!stopping_ && !failed_ && attempt == catching_up_) on_caught_up();
      });
    });
  });
}

void Server::on_caught_up() {
  caught_up_ = reads_locally_ = true;
  let_clients_in();
  environment_.runtime.executor->cancel(std::exchange(early_timer_, 0));
  answer_early_reads(std::nullopt);
  if (publishing_ == 0) publish_self();
  if (publishing_ == 0 && !cluster_->alone()) mark_start();
  maybe_ready();
}

// Each start leaves an entry, as etcd's does, if only one that changes nothing. The others remember that this
// member had it: so they know a disk that was set back to before this start, though no client has written
// since (promises.h). Nothing waits for it.
void Server::mark_start() {
  if (const MemberInfo* self = membership_.find(membership_.self))
    (void)pipeline_->propose(encode_entry(EntryKind::kPublish, encode_member(*self)), [](Outcome&) {});
}

void Server::when_caught_up(Pipeline::ReadWaiter task) {
  if (reads_locally_) return task(std::nullopt);
  early_reads_.push_back(std::move(task));
}

void Server::answer_early_reads(const std::optional<api::RpcError>& error) {
  for (Pipeline::ReadWaiter& task : std::exchange(early_reads_, {})) task(error);
}

void Server::maybe_ready() {
  if (ready_ || !caught_up_ || publishing_ != 0) return;
  ready_ = true;
  // A power cut may have brought back what an earlier life had removed.
  const bool relearns = cluster_ && cluster_->promises().owes();
  if (!replayed_to_ && !relearns && health_ == StateHealth::kGood) drop_damaged();
  if (events_.on_ready) events_.on_ready();
}

void Server::on_leading() {
  lessor_.lead(now_ns());
  forget_others();
  publish_self();
  publish_version();
}

// Tells the cluster this member's name and client URLs, as far as it does not know them.
void Server::publish_self() {
  const MemberInfo* known = membership_.find(membership_.self);
  if (known == nullptr) return;  // removed, or not known here yet
  MemberInfo info = *known;
  info.name = options_.name;
  info.client_urls = options_.client_urls;
  info.node_id = metadata_.node_id;
  if (info == *known) return;
  ++publishing_;
  auto done = [this](bool published) {
    --publishing_;
    if (published) return maybe_ready();
    // No leader, or a busy one: until it is done this member is not ready.
    ++publishing_;
    publish_timer_ = environment_.runtime.executor->at(now_ns() + kHousekeeping, [this] {
      publish_timer_ = 0;
      --publishing_;
      if (!stopping_ && !failed_) publish_self();
      maybe_ready();
    });
  };
  auto error = pipeline_->propose(encode_entry(EntryKind::kPublish, encode_member(info)),
                                  [this, done](Outcome& outcome) {
                                    if (!stopping_ && !failed_) done(!outcome.error);
                                  });
  if (error) done(false);
}

void Server::publish_version() {
  if (membership_.cluster_version == kEtcdMinorVersion) return;
  ++publishing_;
  auto done = [this] {
    --publishing_;
    maybe_ready();
  };
  if (pipeline_->propose(encode_entry(EntryKind::kClusterVersion, kEtcdMinorVersion),
                         [done](Outcome&) { done(); }))
    done();
}

void Server::members_changed() {
  cluster_->members_changed();
  environment_.runtime.executor->offload(
      Lane::kBulk,
      [files = environment_.runtime.files, path = data_dir_.path(kIdentity), note = identity()] {
        (void)write_note(*files, path, note);
      },
      [] {});
}

void Server::on_change() {
  members_changed();
  wal::Batch batch;
  batch.members = encode_changed_members(membership_, store_->applied());
  wal_->append(std::move(batch), [](const Status&, const wal::Appended&) {});
  if (membership_.removed().contains(membership_.self)) removed();
}

// The host sends the clients to other members at once, and drains the node.
void Server::removed() {
  if (std::exchange(removed_, true) || stopping_) return;
  removed_ns_ = now_ns();
  environment_.runtime.executor->post([this] {
    if (!stopping_ && events_.on_removed) events_.on_removed();
  });
}

// Streams whose clients asked for a member that knows a leader.
void Server::on_leaderless() {
  std::vector<plugin::Ref<Call>> streams;
  for (Call& call : open_calls_) {
    if (call.method().kind != api::MethodKind::kUnary && call.require_leader())
      streams.push_back(plugin::Ref<Call>::share(&call));
  }
  for (auto& call : streams) call->finish(api::rpc_error(api::Error::kNoLeader));
}

void Server::housekeeping() {
  const uint64_t now = now_ns();
  const uint64_t gap = now - last_housekeeping_ns_;
  last_housekeeping_ns_ = now;
  // The loop stood still (a paused process, a stopped machine): keep-alives could not come in, so leases
  // wait, too.
  if (gap > 2 * kHousekeeping) lessor_.add_stall(gap - kHousekeeping);
  sweep_leases();
  wal_->idle_mark();
  if (!cluster_->alone()) {
    self_check_->tick(now);
    stamp_->allow();
    if (!stopping_) stamp_->keep_young(raft_->durable_index());
    pipeline_->pin(snapshots_->pinned());
  }
  housekeeping_timer_ = environment_.runtime.executor->at(now + kHousekeeping, [this] { housekeeping(); });
}

void Server::sweep_leases() {
  if (!pipeline_->leading() || stopping_) return;
  for (lease::LeaseId id : lessor_.take_expired(now_ns(), kRevokesPerSweep)) {
    const api::LeaseRevokeRequest request{.ID = id};
    auto error = pipeline_->propose(
        encode_entry(EntryKind::kLeaseRevoke, wire::encode_to_string(request)),
        [this, id](Outcome& outcome) {
          if (outcome.error) lessor_.revoke_failed(id);
        },
        // Another leader may have renewed the lease: it judges for itself.
        true);
    if (error) lessor_.revoke_failed(id);
  }
}

void Server::fatal(const std::string& why) {
  if (failed_) return;
  failed_ = true;
  if (pipeline_) pipeline_->stop(api::rpc_error(api::Error::kStopped));
  if (events_.on_fatal) events_.on_fatal(why);
}

}  // namespace quorate::server
