#include "server/replication/pipeline.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/mutant.h"
#include "quorate/plugin/prefetch.h"
#include "server/replication/single_member.h"
#include "server/state/change_log.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMillisecond = 1'000'000;
// Until the other members are told of a commit that no append has carried meanwhile.
constexpr uint64_t kTellCommitNs = 1 * kMillisecond;
// Answers that leave together; as many again for each kLongTurnNs that the loop spent since those before, so
// that writers have their share beside long reads. Proposals that gather meanwhile, at most.
constexpr uint64_t kAnswersAtOnce = 64;
constexpr uint64_t kLongTurnNs = 8 * kMillisecond;
// Entries kept in memory behind the applied one, for members that were away: always, and while some member
// may lack them. The budget says how many for one that is known to need them. LogRetention keeps more on
// disk.
constexpr uint64_t kRecentBytes = 2u << 20;
constexpr uint64_t kCatchUpBytes = 16u << 20;

// It has left the processor's cache while the disks wrote it.
void prefetch(const raft::Entry& entry) {
  constexpr uint64_t kFront = 512;
  plugin::prefetch(entry.data.data(), std::min(entry.data.size(), kFront));
}

}  // namespace

Pipeline::Pipeline(Parts parts, Events events)
    : parts_(parts),
      events_(std::move(events)),
      retention_(
          parts.runtime, parts.raft, parts.wal,
          {.max_bytes = [this] { return std::max(parts_.retained_log_bytes, parts_.store->logical_size()); },
           .out_of_space = [this] { return parts_.health.is_out_of_space(); },
           .on_fed = [this] { parts_.scheduler.schedule(); }}) {
  const raft::RaftLog& log = parts_.raft.log();
  for (Index i = std::max(log.base().index, parts_.raft.applied_index()) + 1; i <= log.last().index;
       i = i + 1) {
    note_appended(log.at(i));
    parts_.reads.on_append({&log.at(i), 1});
  }
}

Pipeline::~Pipeline() { parts_.runtime.executor->cancel(tell_timer_); }

void Pipeline::when_applied(Index index, Task task) {
  if (applied() >= index && !sliced_) return task();
  when_applied_.push_back({index, std::move(task)});
}

void Pipeline::when_auth_is_applied(Task task) {
  if (!has_unapplied_auth_change()) return task();
  when_applied(last_auth_change_, std::move(task));
}

void Pipeline::note_appended(const raft::Entry& entry) {
  if (entry.type != raft::EntryType::kNormal) return;
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view) return;
  if (view->kind == EntryKind::kAuthChange) last_auth_change_ = entry.index;
}

// What happens within a turn (an inline fsync, an apply that answers a client) feeds the core again: the loop
// goes on until nothing is left, so that a whole round trip of a lone voter takes one turn.
void Pipeline::turn(Outbox& outbox) {
  outbox.begin_step();
  apply_soon();  // what waited for records, or for the engine
  if (held_ack_ && !parts_.scheduler.stop_error() && !has_apply_backlog())
    outbox.send(*std::exchange(held_ack_, std::nullopt));
  while (!parts_.scheduler.stop_error()) {
    const bool proposed =
        parts_.proposals.has_unsent() &&
        parts_.proposals.submit({applied(), has_unapplied_auth_change(), others_first_ && !sliced_});
    const bool asked = parts_.reads.submit();
    if (!proposed && !asked && !parts_.raft.has_ready()) break;
    while (parts_.raft.has_ready()) handle(parts_.raft.take_ready(), outbox);
  }
  parts_.scheduler.on_drained();
  outbox.flush();
  events_.on_flushed();
  tell_commit_soon();
}

void Pipeline::tell_commit_soon() {
  if (tell_timer_ != 0 || !parts_.raft.is_leader() || is_single_member(parts_.raft)) return;
  if (parts_.raft.commit_index() <= told_commit_) return;
  told_commit_ = parts_.raft.commit_index();
  tell_timer_ = parts_.runtime.executor->at(now_ns() + kTellCommitNs, [this] {
    tell_timer_ = 0;
    parts_.raft.tell_commit(told_commit_);
    parts_.scheduler.schedule();
  });
}

void Pipeline::tick() {
  parts_.appender.choose_sync_thread();  // others write to the log too
  parts_.proposals.expire();
  parts_.reads.expire();
}

bool Pipeline::at_rest() const {
  return !parts_.proposals.has_unsent() && parts_.proposals.size() == 0 && parts_.reads.is_idle() &&
         parts_.appender.is_idle() && committed_.empty() && !sliced_ && fetching_ == 0 &&
         !parts_.health.is_out_of_space();
}

// ---- What the core wants done
// --------------------------------------------------------------------------------------

void Pipeline::handle(raft::Ready ready, Outbox& outbox) {
  for (raft::Envelope& envelope : ready.messages) send(std::move(envelope), outbox);
  if (ready.append) append(std::move(*ready.append));
  for (raft::Entry& entry : ready.committed) {
    committed_bytes_ += entry.bytes();
    committed_.push_back(std::move(entry));
  }
  for (raft::ConfigApplied& change : ready.config_changes) changes_.push_back(std::move(change));
  parts_.reads.on_ready(ready, applied());
  if (ready.soft_state) retention_.update();
  for (MemberId member : ready.need_snapshot) events_.need_snapshot(member, retention_.begin(member));
  for (const raft::EntriesWanted& wanted : ready.entries_wanted) retention_.read(wanted);
  for (const raft::SnapshotOffer& offer : ready.snapshot_offers) events_.snapshot_offer(offer);
  if (ready.soft_state) {
    if (ready.soft_state->role != raft::RoleKind::kLeader) leading_ = false;
    if (ready.soft_state->leader) parts_.proposals.on_leader_known();
    events_.on_role(*ready.soft_state);
  }
  apply_soon();
}

// A leader can send entries faster than they are applied here, and they wait in memory. To delay their
// acknowledgement stops it at its window. Each acknowledgement includes the ones before it.
void Pipeline::send(raft::Envelope envelope, Outbox& outbox) {
  const auto* ack = std::get_if<raft::AppendResponse>(&envelope.message);
  if (ack != nullptr && !ack->rejected) {
    catching_up_ = catching_up_ && ack->index <= parts_.raft.commit_index();
    held_ack_.reset();
    if (has_apply_backlog() || (catching_up_ && buggify("server: an acknowledgement waits for the apply"))) {
      held_ack_ = std::move(envelope);
      return;
    }
  }
  outbox.send(std::move(envelope));
}

bool Pipeline::has_apply_backlog() const {
  return committed_bytes_ > parts_.budget.apply_backlog() && parts_.health.may_delay_acks();
}

// ---- The log
// ---------------------------------------------------------------------------------------------------------

void Pipeline::append(raft::AppendTask task) {
  // An append may replace the end of the log.
  if (!task.entries.empty()) {
    last_auth_change_ = std::min(last_auth_change_, task.entries.front().index - 1);
    parts_.reads.on_append(task.entries);
  }
  for (const raft::Entry& entry : task.entries) note_appended(entry);
  parts_.appender.append(std::move(task));
}

void Pipeline::on_synced(Index index) {
  parts_.appender.on_engine_synced(index);
  if (!committed_.empty()) parts_.scheduler.schedule();  // may have been paused
}

void Pipeline::pin(Index index) {
  pinned_ = index;
  retention_.update();
}

// ---- Apply
// -----------------------------------------------------------------------------------------------------------

// In a cluster the messages of this turn go out first: other members write their logs, or hear that this one
// has, while it applies.
void Pipeline::apply_soon() {
  if (is_single_member(parts_.raft)) return apply_committed();
  parts_.reads.release(applied());
  if ((committed_.empty() && !sliced_) || std::exchange(applies_soon_, true)) return;
  parts_.runtime.executor->post([this, alive = std::weak_ptr<bool>(alive_)] {
    if (alive.expired()) return;
    applies_soon_ = false;
    apply_committed();
  });
}

void Pipeline::apply_committed(uint64_t waited_ns) {
  const uint64_t last_answer =
      answered_ +
      (buggify("server: answers leave one by one") ? 1 : kAnswersAtOnce * (1 + waited_ns / kLongTurnNs));
  while (fetching_ == 0 && !others_first_ && !parts_.scheduler.stop_error()) {
    if (sliced_) {
      apply_slice();
      continue;
    }
    if (committed_.empty() || parts_.health.must_pause_apply()) break;
    if (answered_ >= last_answer && !is_single_member(parts_.raft)) {
      let_others_first();
      break;
    }
    if (!is_single_member(parts_.raft) && buggify("server: entries are applied later", 500'000))
      break;  // the next turn comes soon
    const raft::Entry& next = committed_.front();
    Applier::Needs needs;
    if (next.type == raft::EntryType::kNormal) needs = parts_.applier->needs(next.data);
    if (!needs.records.empty() && !fetch(std::move(needs.records))) return;
    const raft::Entry entry = std::move(committed_.front());
    committed_.pop_front();
    committed_bytes_ -= entry.bytes();
    if (!committed_.empty()) prefetch(committed_.front());
    apply(entry, needs.slices);
  }
  parts_.reads.release(applied());
}

// Apply goes on in the next turn of the loop.
void Pipeline::let_others_first() {
  others_first_ = true;
  parts_.runtime.executor->post([this, alive = std::weak_ptr<bool>(alive_), since = now_ns()] {
    if (alive.expired()) return;
    others_first_ = false;
    apply_committed(now_ns() - since);
    parts_.scheduler.schedule();
  });
}

// What is applied next is decided by records that are not in memory: apply waits for them, the loop does not.
// True: they are there.
bool Pipeline::fetch(std::vector<mvcc::KeyVersion> missing) {
  const uint64_t fetch = fetching_ = ++fetches_;
  fetch_returns_ = true;
  auto versions = missing;
  parts_.store->fetch(std::move(versions), [this, fetch, missing = std::move(missing)](
                                               const mvcc::Store::Fetched& fetched) {
    if (fetching_ != fetch) return;  // the state machine is another by now
    if (parts_.scheduler.stop_error()) return;
    for (size_t i = 0; i < missing.size(); ++i) {
      if (fetched.error == mvcc::ReadError::kNone && parts_.applier->resolve(missing[i], fetched.records[i]))
        continue;
      // Nothing more is applied until the state is another.
      return events_.on_state_lost("a record that decides an apply cannot be read: revision " +
                                   std::to_string(missing[i].mod.main) + "/" +
                                   std::to_string(missing[i].mod.sub) + ": " + fetched.text);
    }
    fetching_ = 0;
    if (!fetch_returns_) parts_.scheduler.schedule();  // else the caller goes on by itself
  });
  fetch_returns_ = false;
  return fetching_ == 0;
}

void Pipeline::apply(const raft::Entry& entry, bool in_slices) {
  std::optional<Waiter> waiter = parts_.proposals.take_waiter(entry);
  if (in_slices) {
    sliced_ = std::make_unique<Sliced>(Sliced{entry, std::move(waiter), {}, parts_.slow.now_ns()});
    return apply_slice();
  }
  Outcome outcome;
  apply_entry(entry, waiter.has_value(), &outcome);
  applied(entry, waiter, outcome);
}

void Pipeline::apply_slice() {
  Sliced& s = *sliced_;
  const Applier::Progress progress = parts_.applier->apply_slice(
      s.entry.index, s.entry.term, s.entry.data, s.waiter.has_value(), &s.outcome, events_.on_events);
  if (progress == Applier::Progress::kDone) {
    const std::unique_ptr<Sliced> done = std::move(sliced_);
    record_apply(done->entry, done->began_ns, done->outcome);
    let_others_first();  // watchers get no events while the next entry is half applied
    return applied(done->entry, done->waiter, done->outcome);
  }
  let_others_first();
  if (progress == Applier::Progress::kRecords) fetch(parts_.applier->wanted());
}

void Pipeline::applied(const raft::Entry& entry, std::optional<Waiter>& waiter, Outcome& outcome) {
  log_change(*parts_.runtime.log, entry, outcome, *parts_.store);
  if (waiter) {
    ++answered_;
    (*waiter)(outcome);
  }
  parts_.raft.on_applied(entry.index);
  parts_.reads.on_applied(entry.index);
  events_.on_applied(entry);
  trim_log(entry.index);
  if ((held_ack_ && !has_apply_backlog()) || entry.index == last_auth_change_) parts_.scheduler.schedule();
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader != nullptr && !leading_ && entry.index >= leader->first_own) {
    leading_ = true;
    events_.on_leading();
  }
  if (when_applied_.empty()) return;
  auto waiting = std::exchange(when_applied_, {});
  for (Applied& applied : waiting) {
    if (applied.index > entry.index)
      when_applied_.push_back(std::move(applied));
    else
      applied.task();
  }
}

void Pipeline::apply_entry(const raft::Entry& entry, bool answer, Outcome* outcome) {
  if (entry.type == raft::EntryType::kNormal) {
    const uint64_t began = parts_.slow.now_ns();
    auto events = parts_.applier->apply(entry.index, entry.term, entry.data, answer, now_ns(), outcome);
    record_apply(entry, began, *outcome);
    if (!events.empty()) events_.on_events(events);
    return;
  }
  if (entry.type == raft::EntryType::kNoOp) return parts_.applier->apply_nothing(entry.index, entry.term);
  while (!changes_.empty() && changes_.front().index < entry.index) changes_.pop_front();
  QUORATE_ASSERT(!changes_.empty() && changes_.front().index == entry.index,
                 "the core has told what became of a membership change before it is applied");
  parts_.applier->apply_change(entry, changes_.front().error, outcome);
  changes_.pop_front();
  events_.on_change();
}

void Pipeline::record_apply(const raft::Entry& entry, uint64_t began_ns, const Outcome& outcome) {
  telemetry::NodeMetrics& metrics = parts_.metrics;
  const uint64_t took = parts_.slow.applied(began_ns, entry.data, outcome.error);
  if (parts_.slow.is_slow_apply(took)) ++metrics.slow_applies;
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view) return;
  if (const auto kind = static_cast<size_t>(view->kind); kind < metrics.applied.size())
    metrics.applied[kind].duration.observe(!outcome.error, took);
  if (view->kind == EntryKind::kLeaseGrant && !outcome.error)
    metrics.lease_ttl.observe(static_cast<uint64_t>(outcome.lease_ttl));
}

// Entries that nobody will ask for leave memory.
void Pipeline::trim_log(Index applied) {
  if (is_single_member(parts_.raft)) return parts_.raft.compact(applied);
  const raft::RaftLog& log = parts_.raft.log();
  if (buggify("server: the log leaves memory early", 10'000)) return parts_.raft.compact(applied);
  if (retention_.active() && buggify("server: a member catches up from the disk", 900'000))
    return parts_.raft.compact(applied);
  if (log.bytes() <= kRecentBytes) return;
  Index needed = pinned_;
  if (const raft::Leader* leader = parts_.raft.as_leader()) {
    for (const auto& [id, progress] : leader->members) {
      if (progress.state != raft::ProgressState::kSnapshot) needed = std::min(needed, progress.match);
    }
  }
  uint64_t bytes = log.bytes();
  Index to = log.base().index;
  while (to < applied) {
    const uint64_t limit = to + 1 > needed ? parts_.budget.lagging_log()
                           : to + 1 > parts_.raft.held_by_all()
                               ? std::min(kCatchUpBytes, parts_.budget.lagging_log())
                               : kRecentBytes;
    if (bytes <= limit) break;
    ++to;
    bytes -= log.at(to).bytes();
  }
  parts_.raft.compact(to);
}

// ---- Another state machine, and the end
// -------------------------------------------------------------------------------

void Pipeline::install(Installed installed, Applier* applier, mvcc::Store* store) {
  parts_.applier = applier;
  parts_.store = store;
  fetching_ = 0;
  if (auto cut_short = std::move(sliced_); cut_short && cut_short->waiter) {
    Outcome outcome{.error = api::rpc_error(api::Error::kTimeoutDueToLeaderFail)};
    (*cut_short->waiter)(outcome);
  }
  // The core hands out again what follows the snapshot.
  if (!QUORATE_MUTANT(21)) committed_.clear();
  committed_bytes_ = 0;
  changes_.clear();
  catching_up_ = true;
  parts_.appender.expect_base(
      {installed.meta.index, installed.meta.term, installed.members, installed.directory});
  parts_.proposals.on_snapshot(installed.meta.term);
  auto waiting = std::exchange(when_applied_, {});
  for (Applied& applied : waiting) when_applied(applied.index, std::move(applied.task));
  parts_.scheduler.schedule();
}

void Pipeline::stop(const api::RpcError& error) {
  parts_.scheduler.stop(error);
  when_applied_.clear();
  if (sliced_ && sliced_->waiter) {
    Outcome outcome{.error = error};
    (*std::exchange(sliced_->waiter, std::nullopt))(outcome);
  }
  parts_.proposals.fail_all(error);
  parts_.reads.fail_all(error);
}

}  // namespace quorate::server
