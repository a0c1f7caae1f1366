#include "server/repair.h"

#include <charconv>

#include "base/assert.h"
#include "peer/methods.h"
#include "server/disk/log_repair.h"
#include "server/disk/rollback_guard.h"
#include "server/rpc/dispatcher.h"
#include "telemetry/log.h"

namespace quorate::server {

using plugin::Status;

namespace {

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kAskAgain = 2 * kSecond;       // for a snapshot that does not come
constexpr uint64_t kAskSoon = kSecond / 50;       // while it is not known yet who leads
constexpr uint64_t kHelpPatience = 15 * kSecond;  // a member that does not ask again needs none

}  // namespace

void StateRepair::assemble(Index replay_until, const std::string& damaged_store) {
  replay_until_ = replay_until;
  if (!damaged_store.empty()) replaced_.push_back({nullptr, damaged_store});
  SnapshotsOptions snapshots{.engine = replica_.env.host.engine,
                             .engine_name = replica_.env.options.engine_name,
                             .engine_options = replica_.env.options.engine_options,
                             .store = replica_.env.store_options(),
                             .bytes_per_second = replica_.env.options.snapshot_bytes_per_second};
  replica_.snapshots = std::make_unique<Snapshots>(replica_.env.runtime, replica_.env.data_dir,
                                                   std::move(snapshots), snapshot_hooks());
  const auto config = [this]() -> const raft::Config& { return replica_.storage.raft->config(); };
  const auto call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                           peer::Reply reply) {
    replica_.replication.cluster->peers()->call(to, method, std::move(request), deadline_ns,
                                                std::move(reply));
  };
  const MemberId self(replica_.state.membership.self);
  self_check_ = std::make_unique<SelfCheck>(
      replica_.env.runtime, self,
      SelfCheck::Hooks{config, call, [this](Verdict verdict, Index index) { on_verdict(verdict, index); },
                       [this](MemberId member, int64_t offset_ms) {
                         replica_.replication.cluster->peers()->on_clock_offset(member, offset_ms);
                       }});
  contents_check_ = std::make_unique<ContentsCheck>(
      replica_.env.runtime, self,
      ContentsCheck::Hooks{config, call, [this](Verdict verdict, const mvcc::Proof& own) {
                             on_other_contents(verdict, own);
                           }});
}

void StateRepair::close() {
  replica_.env.runtime.executor->cancel(timer_);
  for (ReplaceableState::Store& old : replaced_) {
    if (old.store) (void)old.store->close();  // its data is obsolete, and so are its errors
  }
}

void StateRepair::on_proof(const mvcc::Proof& proof) {
  ++replica_.env.metrics->scrubbed_ranges;
  if (contents_check_ && !replica_.replication.cluster->alone() && !replica_.status.is_stopping())
    contents_check_->compare(proof);
}

void StateRepair::on_synced(Index index) {
  if (!replay_until_ || index < replay_until_) return;
  replay_until_ = Index();
  drop_damaged();
}

// A power cut may have brought back quarantined files that an earlier run had deleted.
void StateRepair::on_ready() {
  if (!replay_until_ && !replica_.replication.vote_guard->is_recovering() && replica_.status.is_state_good())
    drop_damaged();
}

void StateRepair::on_not_leader() {
  replica_.snapshots->release_all();
  helping_.clear();
}

bool StateRepair::on_request(peer::Request& request, peer::Answer& answer) {
  const bool trusted = !replica_.status.is_rebuilding();
  if (request.method == peer::kContentsMethod) {
    ContentsCheck::on_request(request, answer, [&](int64_t from, int64_t to) {
      return trusted ? replica_.state.store().proof(from, to) : std::nullopt;
    });
    return true;
  }
  if (request.method == peer::kStateHashMethod) {
    self_check_->on_request(request, answer, trusted);
    return true;
  }
  // A member does not repeat its request while it fetches chunks, however long that takes.
  if (auto at = helping_.find(request.from); at != helping_.end()) at->second = replica_.env.now_ns();
  return replica_.snapshots->on_request(request, answer);
}

Snapshots::Hooks StateRepair::snapshot_hooks() {
  Snapshots::Hooks hooks;
  hooks.store = [this] { return replica_.status.is_state_good() ? &replica_.state.store() : nullptr; };
  hooks.base_members = [this] { return replica_.state.base_members(); };
  hooks.offer = [this](MemberId member, const raft::SnapshotMeta& meta) { offer_snapshot(member, meta); };
  hooks.refuse = [this](MemberId member) {
    replica_.storage.raft->report_snapshot(member, false);
    replica_.replication.scheduler->schedule();
  };
  hooks.wants = [this](MemberId member) {
    const raft::Leader* leader = replica_.storage.raft->as_leader();
    if (leader == nullptr) return false;
    if (auto at = helping_.find(member);
        at != helping_.end() && replica_.env.now_ns() - at->second < kHelpPatience)
      return true;
    auto at = leader->members.find(member);
    return at != leader->members.end() && at->second.state == raft::ProgressState::kSnapshot;
  };
  hooks.needs_hash = [this](MemberId member) {
    return !replica_.replication.cluster->verifies_digest(member);
  };
  hooks.call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                      peer::Reply done) {
    replica_.replication.cluster->peers()->call_bulk(to, method, std::move(request), deadline_ns,
                                                     std::move(done));
  };
  hooks.failed = [this](const raft::SnapshotOffer& offer) {
    replica_.storage.raft->snapshot_failed(offer.from, offer.snapshot);
    replica_.replication.scheduler->schedule();
  };
  hooks.install = [this](Received received) { install(std::move(received)); };
  hooks.store_events = hooks_.store_events;
  return hooks;
}

// The core offers to those whose log has a gap; others have asked.
void StateRepair::offer_snapshot(MemberId member, const raft::SnapshotMeta& meta) {
  if (helping_.contains(member)) {
    replica_.replication.cluster->send({member, raft::InstallSnapshot{replica_.storage.raft->term(), meta}});
    replica_.replication.cluster->flush();
  }
  replica_.storage.raft->offer_snapshot(member, meta);
  replica_.replication.retention->pin(replica_.snapshots->pinned());
  replica_.replication.scheduler->schedule();
}

void StateRepair::install(Received received) {
  if (!replica_.storage.raft->install_snapshot(received.meta)) {
    replica_.replication.scheduler->schedule();
    return replica_.snapshots->discard(std::move(received.store), std::move(received.directory));
  }
  // Reads that are under way are of a state that is gone, and so are answers that leave bit by bit.
  calls_.finish_if(
      [](const Call& call) {
        return call.method().work == api::Work::kRead && call.stage() != Call::Stage::kProxied;
      },
      api::rpc_error(api::Error::kLeaderChanged));
  calls_.finish_if([](const Call& call) { return call.answers_slowly(); },
                   {api::GrpcCode::kUnavailable,
                    "etcdserver: the request was executed, but a snapshot replaced the data before the "
                    "response was sent"});

  replica_.storage.wal->require_version(wal_version_for_state(received.recovered.meta));
  const Status status =
      replica_.state.replace({std::move(received.store), received.directory}, received.members,
                             received.recovered, replica_.env.now_ns(), &replaced_.emplace_back());
  if (!status.ok()) return hooks_.on_fatal(status.text());
  replica_.hub->replace_store(replica_.state.store());
  self_check_->reset();
  replica_.status.end_deferred_repair();
  replica_.replication.pipeline->install({received.meta, replica_.state.store_directory(), received.members});
  ++replica_.env.metrics->installed_snapshots;
  hooks_.on_installed();
  if (replica_.status.is_state_good()) return;
  replica_.status.on_snapshot_installed();
  announce_health(received.meta.index);
}

// From now on a start goes on from the new directory.
void StateRepair::on_base() {
  auto replaced = std::exchange(replaced_, {});
  for (ReplaceableState::Store& old : replaced)
    replica_.snapshots->discard(std::move(old.store), std::move(old.directory));
  drop_damaged();
}

// What was damaged and put aside is of no use any more.
void StateRepair::drop_damaged() {
  replica_.env.runtime.executor->offload(
      Lane::kBulk,
      [files = replica_.env.runtime.files, member = replica_.env.data_dir.member_directory(),
       wal = replica_.env.data_dir.wal_directory()] { drop_aside(*files, member, wal); },
      [] {});
}

// ---- When the members do not agree
// -----------------------------------------------------------------------------------

void StateRepair::on_verdict(Verdict verdict, Index index) {
  switch (verdict) {
    case Verdict::kAgreed:
      if (replica_.status.health() != StateHealth::kUnsettled) return;
      replica_.status.on_states_agree();
      return announce_health(index);
    case Verdict::kUnsettled:
      if (!replica_.status.is_state_good()) return;
      replica_.status.on_states_differ();
      return announce_health(index);
    case Verdict::kDiverged:
      return rebuild("a majority of the members holds another state than this one", index);
  }
}

void StateRepair::rebuild(std::string_view why, Index index) {
  if (replica_.status.is_rebuilding() || replica_.status.is_halted()) return;
  log_error(replica_.env.runtime.log, why);
  ++replica_.env.metrics->repairs;
  replica_.status.begin_rebuild();
  announce_health(index);
  replica_.storage.raft->rebuild();
  ask_for_snapshot();
}

// No fault that Raft allows for leads here.
void StateRepair::on_contradicted() {
  constexpr std::string_view kText =
      "the leader lacks entries that this member knows to be committed: acknowledged writes may be lost. "
      "Was the disk of another member rolled back, or were the others restored from a backup?";
  const bool told =
      std::exchange(contradicted_in_, replica_.storage.raft->term()) == replica_.storage.raft->term();
  if (!replica_.status.is_rebuilding()) return rebuild(kText, replica_.state.store().applied());
  if (!told) log_error(replica_.env.runtime.log, kText);
}

// A connected voter that has had the data: a joining member publishes its name only after its snapshot.
bool StateRepair::has_source() const {
  if (!replica_.replication.cluster) return false;
  if (replica_.storage.raft->leader() && !replica_.storage.raft->is_leader()) return true;
  for (const auto& [id, info] : replica_.state.membership.members()) {
    if (id == replica_.state.membership.self || info.is_learner || info.name.empty()) continue;
    if (replica_.replication.cluster->connected_since_ns(MemberId(id)) != 0) return true;
  }
  return false;
}

void StateRepair::tick() {
  if (!replica_.status.known_damage().empty() && has_source())
    rebuild(replica_.status.end_deferred_repair(), replica_.state.store().applied());
}

// Until there is a source, only the reads of a damaged or missing record fail.
void StateRepair::on_damage(const std::string& why) {
  ++replica_.env.metrics->damage_reports;
  if (replica_.status.is_rebuilding() || has_source()) return rebuild(why, replica_.state.store().applied());
  if (replica_.status.known_damage() == why) return;
  replica_.status.defer_repair(why);
  const std::string text =
      "the storage engine has lost data: " + why +
      "; there is no other member to recover from at present, so this one serves what is intact. If no other "
      "voter has the data, copy the readable keys before you stop this member, keep its data directory and "
      "log, and restore a backup into a new directory. `quoratectl snapshot save --salvage` can make one "
      "from what is intact";
  log_error(replica_.env.runtime.log, text);
}

void StateRepair::on_other_contents(Verdict verdict, const mvcc::Proof& own) {
  const std::string what = "other records of revisions " + std::to_string(own.from) + " to " +
                           std::to_string(own.to - 1) + " than this one's engine";
  if (verdict == Verdict::kDiverged) return on_damage("a majority of the members holds " + what);
  const std::string text = "another member's engine holds " + what + ", and no majority is known to agree";
  log_error(replica_.env.runtime.log, text);
}

void StateRepair::announce_health(Index index) {
  const StateHealth health = replica_.status.health();
  const char* text = health == StateHealth::kGood ? "local state is valid again; serving clients"
                     : health == StateHealth::kUnsettled
                         ? "the members hold different states and no majority agrees; rejecting clients"
                         : "local state is invalid; rejecting clients until a snapshot is installed";
  log_at(replica_.env.runtime.log, health == StateHealth::kGood ? LogLevel::kWarn : LogLevel::kError, text,
         {{"index", index}});
  calls_.for_each_stream([](StreamCall& call) { call.on_health(); });
  if (health == StateHealth::kGood) return;
  calls_.finish_if([](const Call& call) { return !served_with_invalid_state(call.method().id); },
                   member_is_repairing());
}

void StateRepair::ask_for_snapshot() {
  // It may have been stopped after the snapshot, and before it had everything.
  const bool lost_log =
      replica_.storage.metadata.config == kRelearns &&
      (replica_.storage.raft->config().voters.empty() || replica_.replication.vote_guard->has_lost_log());
  if (replica_.status.is_halted() || (!replica_.storage.raft->rebuilding() && !lost_log)) return;
  replica_.env.runtime.executor->cancel(timer_);
  const bool listens = replica_.replication.vote_guard->awaits_peers();
  timer_ =
      replica_.env.runtime.executor->at(replica_.env.now_ns() + (listens ? kAskSoon : kAskAgain), [this] {
        timer_ = 0;
        ask_for_snapshot();
      });
  // Again and again: the others may not have been able to take over.
  if (const MemberId target = replica_.replication.member_health->successor())
    replica_.replication.cluster->transfer(target, replica_.env.now_ns() + kSecond, [](bool) {});
  // Who has lost its log asks also while it gets a snapshot: until it knows how much it has to get back, it
  // does not vote, and the next one may be lost meanwhile.
  if (listens || (replica_.snapshots->fetching() && !lost_log)) return;
  const std::string log =
      lost_log ? std::string(kRelearns) + " " + std::to_string(replica_.storage.raft->durable_index().value)
               : std::to_string(replica_.storage.raft->log().base().index.value);
  replica_.replication.leader_client->ask(
      {Question::kSnapshot, replica_.state.membership.self, log}, replica_.env.now_ns() + kAskAgain, true,
      [this](const LeaderAnswer& answer) {
        if (answer.kind != LeaderAnswer::Kind::kDone) return;
        const Term term(static_cast<uint64_t>(answer.number));
        replica_.replication.vote_guard->on_leader_log_end({term, answer.index});
        if (term >= replica_.storage.raft->term()) ask_to_be_passed({answer.index, term});
      });
}

// What is committed never goes back, here or in Raft. So a member of another history, which has committed
// more than the leader holds, can take no snapshot before that one's log has grown; and it may have no
// clients.
void StateRepair::ask_to_be_passed(raft::RaftLog::Position leaders) {
  const Index commit = replica_.storage.raft->commit_index();
  if (leaders.index > commit ||
      (leaders.index == commit && replica_.storage.raft->log().term_at(commit) == leaders.term))
    return;
  replica_.replication.leader_client->ask({Question::kPass, commit.value, {}},
                                          replica_.env.now_ns() + kAskAgain, false,
                                          [](const LeaderAnswer&) {});
}

// This member leads, and `member` has asked, and said from where on it has a log. Who has lost it is sent a
// snapshot as soon as the core knows that what it once acknowledged is not there any more.
void StateRepair::on_snapshot_request(MemberId member, std::string_view log) {
  if (member == MemberId(replica_.state.membership.self) ||
      !replica_.storage.raft->config().is_member(member))
    return;
  const bool lost_log = log.starts_with(kRelearns);
  if (lost_log) log.remove_prefix(std::min(log.size(), kRelearns.size() + 1));
  Index known;
  std::from_chars(log.data(), log.data() + log.size(), known.value);  // an older version says nothing
  if (lost_log) {
    replica_.storage.raft->log_lost(member, known);
    return replica_.replication.scheduler->schedule();
  }
  helping_[member] = replica_.env.now_ns();
  replica_.snapshots->need(member, known);
}

}  // namespace quorate::server
