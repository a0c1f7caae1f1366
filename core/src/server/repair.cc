// Another state for this member: a snapshot because the log does not reach back far enough, or because its
// own state is lost or is not what the others hold. In the latter cases it serves nobody until then.
#include <charconv>

#include "base/assert.h"
#include "server/server.h"
#include "server/state/members_record.h"

namespace quorate::server {

using plugin::Status;

namespace {

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kAskAgain = 2 * kSecond;       // for a snapshot that does not come
constexpr uint64_t kAskSoon = kSecond / 50;       // while it is not known yet who leads
constexpr uint64_t kHelpPatience = 15 * kSecond;  // a member that does not ask again needs none
constexpr uint64_t kMostFillers = 10'000;         // entries for one question

std::string index_fields(Index index) { return "{\"index\":" + std::to_string(index.value) + "}"; }

}  // namespace

Snapshots::Hooks Server::snapshot_hooks() {
  Snapshots::Hooks hooks;
  hooks.store = [this] { return health_ == StateHealth::kGood ? store_.get() : nullptr; };
  hooks.base_members = [this] { return base_members_; };
  hooks.offer = [this](MemberId member, const raft::SnapshotMeta& meta) { offer_snapshot(member, meta); };
  hooks.refuse = [this](MemberId member) {
    raft_->report_snapshot(member, false);
    pipeline_->schedule();
  };
  hooks.wants = [this](MemberId member) {
    const raft::Leader* leader = raft_->as_leader();
    if (leader == nullptr) return false;
    if (auto at = helping_.find(member); at != helping_.end() && now_ns() - at->second < kHelpPatience)
      return true;
    auto at = leader->members.find(member);
    return at != leader->members.end() && at->second.state == raft::ProgressState::kSnapshot;
  };
  hooks.call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                      peer::Reply done) {
    cluster_->peers()->call_bulk(to, method, std::move(request), deadline_ns, std::move(done));
  };
  hooks.failed = [this](const raft::SnapshotOffer& offer) {
    raft_->snapshot_failed(offer.from, offer.snapshot);
    pipeline_->schedule();
  };
  hooks.install = [this](Received received) { install(std::move(received)); };
  hooks.store_events = [this] { return store_events(); };
  return hooks;
}

// The core offers to those whose log has a gap; others have asked.
void Server::offer_snapshot(MemberId member, const raft::SnapshotMeta& meta) {
  if (helping_.contains(member)) {
    cluster_->send({member, raft::InstallSnapshot{raft_->term(), meta}});
    cluster_->flush();
  }
  raft_->offer_snapshot(member, meta);
  pipeline_->pin(snapshots_->pinned());
  pipeline_->schedule();
}

void Server::install(Received received) {
  if (!raft_->install_snapshot(received.meta)) {
    pipeline_->schedule();
    return snapshots_->discard(std::move(received.store), std::move(received.directory));
  }
  // Reads that are under way are of a state that is gone, and so are answers that leave bit by bit.
  std::vector<plugin::Ref<Call>> reads;
  for (Call& call : open_calls_) {
    if (call.method().work == api::Work::kRead || call.answers_slowly())
      reads.push_back(plugin::Ref<Call>::share(&call));
  }
  for (auto& call : reads) {
    call->finish(call->method().work == api::Work::kRead
                     ? api::rpc_error(api::Error::kLeaderChanged)
                     : api::RpcError{api::GrpcCode::kUnavailable,
                                     "etcdserver: the request was carried out, but what its answer was read "
                                     "from has been replaced"});
  }

  replaced_.push_back({std::move(store_), std::exchange(store_directory_, received.directory)});
  store_ = std::move(received.store);
  base_members_ = received.members;
  membership_.clear();
  lessor_.clear();
  alarms_.clear();
  applier_ = std::make_unique<Applier>(Applier::State{*store_, lessor_, alarms_, membership_},
                                       options_.apply_slice_keys);
  Status status = decode_members(received.members, &membership_)
                      ? applier_->restore(received.recovered, now_ns())
                      : Status(plugin::Code::kCorruption, "the members of a snapshot are malformed");
  if (!status.ok()) return fatal(status.text());
  hub_->replace_store(*store_);
  self_check_->reset();
  pipeline_->install({received.meta, store_directory_, received.members}, applier_.get(), store_.get());
  members_changed();
  catch_up();  // it may have shown clients more than the snapshot has
  set_health(StateHealth::kGood, received.meta.index);
  if (membership_.removed().contains(membership_.self)) removed();
}

// From now on a start goes on from the new directory.
void Server::on_base(Index) {
  auto replaced = std::exchange(replaced_, {});
  for (Replaced& old : replaced) snapshots_->discard(std::move(old.store), std::move(old.directory));
  drop_damaged();
}

// What was damaged and put aside is of no use any more.
void Server::drop_damaged() {
  environment_.runtime.executor->offload(
      Lane::kBulk,
      [files = environment_.runtime.files, member = data_dir_.member_directory(),
       wal = data_dir_.wal_directory()] { drop_aside(*files, member, wal); },
      [] {});
}

// ---- When the members do not agree
// -----------------------------------------------------------------------------------

void Server::on_verdict(Verdict verdict, Index index) {
  switch (verdict) {
    case Verdict::kAgreed:
      if (health_ == StateHealth::kUnsettled) set_health(StateHealth::kGood, index);
      return;
    case Verdict::kUnsettled:
      if (health_ == StateHealth::kGood) set_health(StateHealth::kUnsettled, index);
      return;
    case Verdict::kDiverged:
      return rebuild("a majority of the members holds another state than this one", index);
  }
}

void Server::rebuild(std::string_view why, Index index) {
  if (health_ == StateHealth::kRebuilding || stopping_ || failed_) return;
  environment_.runtime.log->write(LogLevel::kError, {why.data(), why.size()}, {});
  set_health(StateHealth::kRebuilding, index);
  raft_->rebuild();
  ask_for_snapshot();
}

// No fault that Raft allows for leads here.
void Server::on_contradicted() {
  constexpr std::string_view kText =
      "the leader lacks entries that this member knows to be committed: acknowledged writes may be lost. "
      "Was the disk of another member set back, or were the others restored?";
  const bool told = std::exchange(contradicted_in_, raft_->term()) == raft_->term();
  if (health_ != StateHealth::kRebuilding) return rebuild(kText, pipeline_->applied());
  if (!told) environment_.runtime.log->write(LogLevel::kError, {kText.data(), kText.size()}, {});
}

// What is on this member's disk is not what was written there. Alone there is nothing better to be had: who
// asks for a record that is damaged or missing is told, everything else is served.
void Server::on_damage(const std::string& why) {
  if (cluster_ && !cluster_->alone()) return rebuild(why, pipeline_->applied());
  if (std::exchange(known_damage_, why) == why) return;
  const std::string text = "the storage engine has lost data: " + why +
                           "; nobody else has it: take a copy of what is there, and of the log";
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
}

void Server::on_other_contents(Verdict verdict, const mvcc::Proof& own) {
  const std::string what = "other records of revisions " + std::to_string(own.from) + " to " +
                           std::to_string(own.to - 1) + " than this one's engine";
  if (verdict == Verdict::kDiverged) return on_damage("a majority of the members holds " + what);
  const std::string text = "another member's engine holds " + what + ", and no majority is known to agree";
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
}

void Server::set_health(StateHealth health, Index index) {
  if (std::exchange(health_, health) == health) return;
  const char* text = health == StateHealth::kGood
                         ? "this member's state is what the others hold again; it serves"
                     : health == StateHealth::kUnsettled
                         ? "the members hold different states and no majority agrees; nobody is served"
                         : "this member's state is not to be trusted; it serves nobody and takes a snapshot";
  const std::string fields = index_fields(index);
  environment_.runtime.log->write(health == StateHealth::kGood ? LogLevel::kWarn : LogLevel::kError,
                                  {text, std::char_traits<char>::length(text)},
                                  {fields.data(), fields.size()});
  for (Call& call : open_calls_) call.on_health();
  if (health == StateHealth::kGood) return;
  std::vector<plugin::Ref<Call>> calls;
  for (Call& call : open_calls_) {
    if (!served_when_corrupt(call.method().id)) calls.push_back(plugin::Ref<Call>::share(&call));
  }
  for (auto& call : calls) call->finish(api::rpc_error(api::Error::kCorrupt));
}

bool Server::served_when_corrupt(api::MethodId id) {
  return id == api::MethodId::kMaintenanceStatus || id == api::MethodId::kMaintenanceAlarm ||
         id == api::MethodId::kClusterMemberList || id == api::MethodId::kHealthCheck ||
         id == api::MethodId::kHealthList || id == api::MethodId::kHealthWatch;
}

void Server::ask_for_snapshot() {
  // It may have been stopped after the snapshot, and before it had everything.
  const bool lost_log =
      metadata_.config == kRelearns && (raft_->config().voters.empty() || cluster_->promises().forgot_all());
  if (stopping_ || failed_ || (!raft_->rebuilding() && !lost_log)) return;
  environment_.runtime.executor->cancel(repair_timer_);
  const bool listens = cluster_->promises().listens();
  repair_timer_ = environment_.runtime.executor->at(now_ns() + (listens ? kAskSoon : kAskAgain), [this] {
    repair_timer_ = 0;
    ask_for_snapshot();
  });
  // Again and again: the others may not have been able to take over.
  if (const MemberId target = cluster_->successor())
    cluster_->transfer(target, now_ns() + kSecond, [](bool) {});
  // Who has lost its log asks also while it gets a snapshot: until it knows how much it has to get back, it
  // does not vote, and the next one may be lost meanwhile.
  if (listens || (snapshots_->fetching() && !lost_log)) return;
  const std::string log = lost_log
                              ? std::string(kRelearns) + " " + std::to_string(raft_->durable_index().value)
                              : std::to_string(raft_->log().base().index.value);
  cluster_->ask_leader({Question::kSnapshot, membership_.self, log}, now_ns() + kAskAgain, true,
                       [this](const LeaderAnswer& answer) {
                         if (answer.kind != LeaderAnswer::Kind::kDone) return;
                         const Term term(static_cast<uint64_t>(answer.number));
                         cluster_->owe({term, answer.index});
                         if (term >= raft_->term()) ask_to_be_passed({answer.index, term});
                       });
}

// What is committed never goes back, here or in Raft. So a member of another history, which has committed
// more than the leader holds, can take no snapshot before that one's log has grown; and it may have no
// clients.
void Server::ask_to_be_passed(raft::RaftLog::Position leaders) {
  const Index commit = raft_->commit_index();
  if (leaders.index > commit || (leaders.index == commit && raft_->log().term_at(commit) == leaders.term))
    return;
  cluster_->ask_leader({Question::kPass, commit.value, {}}, now_ns() + kAskAgain, false,
                       [](const LeaderAnswer&) {});
}

// With entries that change nothing.
void Server::pass(Index index) {
  const Index last = raft_->log().last().index;
  for (uint64_t n = last > index ? 0 : std::min(index - last, kMostFillers) + 1; n > 0; --n) {
    if (pipeline_->propose(encode_entry(EntryKind::kClusterVersion, kEtcdMinorVersion), [](Outcome&) {}))
      return;
  }
}

// This member leads, and `member` has asked, and said from where on it has a log. Who has lost it is sent a
// snapshot as soon as the core knows that what it once acknowledged is not there any more.
void Server::help(MemberId member, std::string_view log) {
  if (member == MemberId(membership_.self) || !raft_->config().is_member(member)) return;
  const bool lost_log = log.starts_with(kRelearns);
  if (lost_log) log.remove_prefix(std::min(log.size(), kRelearns.size() + 1));
  Index known;
  std::from_chars(log.data(), log.data() + log.size(), known.value);  // an older version says nothing
  if (lost_log) {
    raft_->log_lost(member, known);
    return pipeline_->schedule();
  }
  helping_[member] = now_ns();
  snapshots_->need(member, known);
}

LeaderAnswer Server::log_end() const {
  return {
      LeaderAnswer::Kind::kDone, {}, static_cast<int64_t>(raft_->term().value), raft_->log().last().index};
}

// Who asks may not vote, and so does not count among those who confirm a read.
void Server::confirm_log_end(Cluster::Answered done) {
  auto shared = std::make_shared<Cluster::Answered>(std::move(done));
  pipeline_->read_index([this, shared](const std::optional<api::RpcError>& error) {
    (*shared)(!error && raft_->is_leader() ? log_end()
                                           : LeaderAnswer{LeaderAnswer::Kind::kNotLeader, {}, 0, {}});
  });
}

// This member has found that it owes something, or has all of it again, or knows more of the others.
void Server::on_note(const std::string& note) {
  metadata_.config = note;
  wal::Batch batch;
  batch.metadata = metadata_;
  wal_->append(std::move(batch), [this, settled = stamp_->is_copy() && !cluster_->promises().in_doubt()](
                                     const Status& status, const wal::Appended&) {
    if (settled && status.ok()) stamp_->adopt();
  });
}

}  // namespace quorate::server
