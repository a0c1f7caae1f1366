#include "server/repair.h"

#include <charconv>

#include "base/assert.h"
#include "peer/methods.h"
#include "server/disk/log_repair.h"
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
  SnapshotsOptions snapshots{.engine = parts_.env.host.engine,
                             .engine_name = parts_.env.options.engine_name,
                             .engine_options = parts_.env.options.engine_options,
                             .store = parts_.env.store_options(),
                             .bytes_per_second = parts_.env.options.snapshot_bytes_per_second};
  snapshots_ = std::make_unique<Snapshots>(parts_.env.runtime, parts_.env.data_dir, std::move(snapshots),
                                           snapshot_hooks());
  const auto config = [this]() -> const raft::Config& { return parts_.raft->config(); };
  const auto call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                           peer::Reply reply) {
    parts_.cluster->peers()->call(to, method, std::move(request), deadline_ns, std::move(reply));
  };
  const MemberId self(parts_.state.membership.self);
  self_check_ = std::make_unique<SelfCheck>(
      parts_.env.runtime, self,
      SelfCheck::Hooks{config, call, [this](Verdict verdict, Index index) { on_verdict(verdict, index); },
                       [this](MemberId member, int64_t offset_ms) {
                         parts_.cluster->peers()->on_clock_offset(member, offset_ms);
                       }});
  contents_check_ = std::make_unique<ContentsCheck>(
      parts_.env.runtime, self,
      ContentsCheck::Hooks{config, call, [this](Verdict verdict, const mvcc::Proof& own) {
                             on_other_contents(verdict, own);
                           }});
}

void StateRepair::close() {
  parts_.env.runtime.executor->cancel(timer_);
  for (ReplaceableState::Store& old : replaced_) {
    if (old.store) (void)old.store->close();  // its data is obsolete, and so are its errors
  }
}

void StateRepair::on_proof(const mvcc::Proof& proof) {
  ++parts_.env.metrics->scrubbed_ranges;
  if (contents_check_ && !parts_.cluster->alone() && !parts_.status.is_stopping())
    contents_check_->compare(proof);
}

void StateRepair::on_synced(Index index) {
  if (!replay_until_ || index < replay_until_) return;
  replay_until_ = Index();
  drop_damaged();
}

// A power cut may have brought back quarantined files that an earlier run had deleted.
void StateRepair::on_ready() {
  if (!replay_until_ && !parts_.vote_guard->is_recovering() && parts_.status.is_state_good()) drop_damaged();
}

void StateRepair::on_not_leader() {
  snapshots_->release_all();
  helping_.clear();
}

bool StateRepair::on_request(peer::Request& request, peer::Answer& answer) {
  const bool trusted = !parts_.status.is_rebuilding();
  if (request.method == peer::kContentsMethod) {
    ContentsCheck::on_request(request, answer, [&](int64_t from, int64_t to) {
      return trusted ? parts_.state.store().proof(from, to) : std::nullopt;
    });
    return true;
  }
  if (request.method == peer::kStateHashMethod) {
    self_check_->on_request(request, answer, trusted);
    return true;
  }
  // A member does not repeat its request while it fetches chunks, however long that takes.
  if (auto at = helping_.find(request.from); at != helping_.end()) at->second = parts_.env.now_ns();
  return snapshots_->on_request(request, answer);
}

Snapshots::Hooks StateRepair::snapshot_hooks() {
  Snapshots::Hooks hooks;
  hooks.store = [this] { return parts_.status.is_state_good() ? &parts_.state.store() : nullptr; };
  hooks.base_members = [this] { return parts_.state.base_members(); };
  hooks.offer = [this](MemberId member, const raft::SnapshotMeta& meta) { offer_snapshot(member, meta); };
  hooks.refuse = [this](MemberId member) {
    parts_.raft->report_snapshot(member, false);
    parts_.scheduler->schedule();
  };
  hooks.wants = [this](MemberId member) {
    const raft::Leader* leader = parts_.raft->as_leader();
    if (leader == nullptr) return false;
    if (auto at = helping_.find(member);
        at != helping_.end() && parts_.env.now_ns() - at->second < kHelpPatience)
      return true;
    auto at = leader->members.find(member);
    return at != leader->members.end() && at->second.state == raft::ProgressState::kSnapshot;
  };
  hooks.call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                      peer::Reply done) {
    parts_.cluster->peers()->call_bulk(to, method, std::move(request), deadline_ns, std::move(done));
  };
  hooks.failed = [this](const raft::SnapshotOffer& offer) {
    parts_.raft->snapshot_failed(offer.from, offer.snapshot);
    parts_.scheduler->schedule();
  };
  hooks.install = [this](Received received) { install(std::move(received)); };
  hooks.store_events = hooks_.store_events;
  return hooks;
}

// The core offers to those whose log has a gap; others have asked.
void StateRepair::offer_snapshot(MemberId member, const raft::SnapshotMeta& meta) {
  if (helping_.contains(member)) {
    parts_.cluster->send({member, raft::InstallSnapshot{parts_.raft->term(), meta}});
    parts_.cluster->flush();
  }
  parts_.raft->offer_snapshot(member, meta);
  parts_.retention->pin(snapshots_->pinned());
  parts_.scheduler->schedule();
}

void StateRepair::install(Received received) {
  if (!parts_.raft->install_snapshot(received.meta)) {
    parts_.scheduler->schedule();
    return snapshots_->discard(std::move(received.store), std::move(received.directory));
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
  // A physical compaction waits for the store that goes.
  calls_.finish_if(
      [](const Call& call) {
        return call.method().id == api::MethodId::kKVCompact && call.stage() != Call::Stage::kProxied;
      },
      api::rpc_error(api::Error::kTimeout));

  const Status status =
      parts_.state.replace({std::move(received.store), received.directory}, received.members,
                           received.recovered, parts_.env.now_ns(), &replaced_.emplace_back());
  if (!status.ok()) return hooks_.on_fatal(status.text());
  parts_.hub->replace_store(parts_.state.store());
  self_check_->reset();
  parts_.status.end_deferred_repair();
  parts_.pipeline->install({received.meta, parts_.state.store_directory(), received.members});
  ++parts_.env.metrics->installed_snapshots;
  hooks_.on_installed();
  if (parts_.status.is_state_good()) return;
  parts_.status.on_snapshot_installed();
  announce_health(received.meta.index);
}

// From now on a start goes on from the new directory.
void StateRepair::on_base() {
  auto replaced = std::exchange(replaced_, {});
  for (ReplaceableState::Store& old : replaced)
    snapshots_->discard(std::move(old.store), std::move(old.directory));
  drop_damaged();
}

// What was damaged and put aside is of no use any more.
void StateRepair::drop_damaged() {
  parts_.env.runtime.executor->offload(
      Lane::kBulk,
      [files = parts_.env.runtime.files, member = parts_.env.data_dir.member_directory(),
       wal = parts_.env.data_dir.wal_directory()] { drop_aside(*files, member, wal); },
      [] {});
}

// ---- When the members do not agree
// -----------------------------------------------------------------------------------

void StateRepair::on_verdict(Verdict verdict, Index index) {
  switch (verdict) {
    case Verdict::kAgreed:
      if (parts_.status.health() != StateHealth::kUnsettled) return;
      parts_.status.on_states_agree();
      return announce_health(index);
    case Verdict::kUnsettled:
      if (!parts_.status.is_state_good()) return;
      parts_.status.on_states_differ();
      return announce_health(index);
    case Verdict::kDiverged:
      return rebuild("a majority of the members holds another state than this one", index);
  }
}

void StateRepair::rebuild(std::string_view why, Index index) {
  if (parts_.status.is_rebuilding() || parts_.status.is_halted()) return;
  log_error(parts_.env.runtime.log, why);
  ++parts_.env.metrics->repairs;
  parts_.status.begin_rebuild();
  announce_health(index);
  parts_.raft->rebuild();
  ask_for_snapshot();
}

// No fault that Raft allows for leads here.
void StateRepair::on_contradicted() {
  constexpr std::string_view kText =
      "the leader lacks entries that this member knows to be committed: acknowledged writes may be lost. "
      "Was the disk of another member rolled back, or were the others restored from a backup?";
  const bool told = std::exchange(contradicted_in_, parts_.raft->term()) == parts_.raft->term();
  if (!parts_.status.is_rebuilding()) return rebuild(kText, parts_.state.store().applied());
  if (!told) log_error(parts_.env.runtime.log, kText);
}

// A connected voter that has had the data: a joining member publishes its name only after its snapshot.
bool StateRepair::has_source() const {
  if (!parts_.cluster) return false;
  if (parts_.raft->leader() && !parts_.raft->is_leader()) return true;
  for (const auto& [id, info] : parts_.state.membership.members()) {
    if (id == parts_.state.membership.self || info.is_learner || info.name.empty()) continue;
    if (parts_.cluster->connected_since_ns(MemberId(id)) != 0) return true;
  }
  return false;
}

void StateRepair::tick() {
  if (!parts_.status.known_damage().empty() && has_source())
    rebuild(parts_.status.end_deferred_repair(), parts_.state.store().applied());
}

// Until there is a source, only the reads of a damaged or missing record fail.
void StateRepair::on_damage(const std::string& why) {
  ++parts_.env.metrics->damage_reports;
  if (parts_.status.is_rebuilding() || has_source()) return rebuild(why, parts_.state.store().applied());
  if (parts_.status.known_damage() == why) return;
  parts_.status.defer_repair(why);
  const std::string text =
      "the storage engine has lost data: " + why +
      "; there is no other member to recover from at present, so this one serves what is intact. If no other "
      "voter has the data, copy the readable keys before you stop this member, keep its data directory and "
      "log, and restore a backup into a new directory. `quoratectl snapshot save --salvage` can make one "
      "from what is intact";
  log_error(parts_.env.runtime.log, text);
}

void StateRepair::on_other_contents(Verdict verdict, const mvcc::Proof& own) {
  const std::string what = "other records of revisions " + std::to_string(own.from) + " to " +
                           std::to_string(own.to - 1) + " than this one's engine";
  if (verdict == Verdict::kDiverged) return on_damage("a majority of the members holds " + what);
  const std::string text = "another member's engine holds " + what + ", and no majority is known to agree";
  log_error(parts_.env.runtime.log, text);
}

void StateRepair::announce_health(Index index) {
  const StateHealth health = parts_.status.health();
  const char* text = health == StateHealth::kGood ? "local state is valid again; serving clients"
                     : health == StateHealth::kUnsettled
                         ? "the members hold different states and no majority agrees; rejecting clients"
                         : "local state is invalid; rejecting clients until a snapshot is installed";
  log_at(parts_.env.runtime.log, health == StateHealth::kGood ? LogLevel::kWarn : LogLevel::kError, text,
         {{"index", index}});
  calls_.for_each_stream([](StreamCall& call) { call.on_health(); });
  if (health == StateHealth::kGood) return;
  calls_.finish_if([](const Call& call) { return call.method().worst_state < api::WorstState::kInvalid; },
                   member_is_repairing());
}

void StateRepair::ask_for_snapshot() {
  // It may have been stopped after the snapshot, and before it had everything.
  const bool lost_log = parts_.metadata.config == kRelearns &&
                        (parts_.raft->config().voters.empty() || parts_.vote_guard->has_lost_log());
  if (parts_.status.is_halted() || (!parts_.raft->rebuilding() && !lost_log)) return;
  parts_.env.runtime.executor->cancel(timer_);
  const bool listens = parts_.vote_guard->awaits_peers();
  timer_ = parts_.env.runtime.executor->at(parts_.env.now_ns() + (listens ? kAskSoon : kAskAgain), [this] {
    timer_ = 0;
    ask_for_snapshot();
  });
  // Again and again: the others may not have been able to take over.
  if (const MemberId target = parts_.member_health->successor())
    parts_.cluster->transfer(target, parts_.env.now_ns() + kSecond, [](bool) {});
  // Who has lost its log asks also while it gets a snapshot: until it knows how much it has to get back, it
  // does not vote, and the next one may be lost meanwhile.
  if (listens || (snapshots_->fetching() && !lost_log)) return;
  const std::string log =
      lost_log ? std::string(kRelearns) + " " + std::to_string(parts_.raft->durable_index().value)
               : std::to_string(parts_.raft->log().base().index.value);
  parts_.leader_client->ask({Question::kSnapshot, parts_.state.membership.self, log},
                            parts_.env.now_ns() + kAskAgain, true, [this](const LeaderAnswer& answer) {
                              if (answer.kind != LeaderAnswer::Kind::kDone) return;
                              const Term term(static_cast<uint64_t>(answer.number));
                              parts_.vote_guard->on_leader_log_end({term, answer.index});
                              if (term >= parts_.raft->term()) ask_to_be_passed({answer.index, term});
                            });
}

// What is committed never goes back, here or in Raft. So a member of another history, which has committed
// more than the leader holds, can take no snapshot before that one's log has grown; and it may have no
// clients.
void StateRepair::ask_to_be_passed(raft::RaftLog::Position leaders) {
  const Index commit = parts_.raft->commit_index();
  if (leaders.index > commit ||
      (leaders.index == commit && parts_.raft->log().term_at(commit) == leaders.term))
    return;
  parts_.leader_client->ask({Question::kPass, commit.value, {}}, parts_.env.now_ns() + kAskAgain, false,
                            [](const LeaderAnswer&) {});
}

// This member leads, and `member` has asked, and said from where on it has a log. Who has lost it is sent a
// snapshot as soon as the core knows that what it once acknowledged is not there any more.
void StateRepair::on_snapshot_request(MemberId member, std::string_view log) {
  if (member == MemberId(parts_.state.membership.self) || !parts_.raft->config().is_member(member)) return;
  const bool lost_log = log.starts_with(kRelearns);
  if (lost_log) log.remove_prefix(std::min(log.size(), kRelearns.size() + 1));
  Index known;
  std::from_chars(log.data(), log.data() + log.size(), known.value);
  if (lost_log) {
    parts_.raft->log_lost(member, known);
    return parts_.scheduler->schedule();
  }
  helping_[member] = parts_.env.now_ns();
  snapshots_->need(member, known);
}

}  // namespace quorate::server
