#include "server/replication/pipeline/apply_queue.h"

#include <algorithm>

#include "base/buggify.h"
#include "quorate/plugin/prefetch.h"
#include "server/replication/single_member.h"
#include "server/state/change_log.h"

namespace quorate::server {
namespace {

// Responses that leave together. As many again for each kLongIterationNs that the loop has spent on other
// work since the last group, so that writers keep their share beside long reads.
constexpr uint64_t kResponsesPerGroup = 64;
constexpr uint64_t kLongIterationNs = 8'000'000;

// The entry has left the processor's cache while the disks wrote it.
void prefetch(const raft::Entry& entry) {
  plugin::prefetch(entry.data.data(), std::min<uint64_t>(entry.data.size(), 512));
}

void fail_waiter(std::optional<Waiter>& waiter, const api::RpcError& error) {
  Outcome outcome{.error = error};
  if (waiter) (*std::exchange(waiter, std::nullopt))(outcome);
}

}  // namespace

void ApplyQueue::when_applied(Index index, Task task) {
  if (applied() >= index && !sliced_) return task();
  subscribers_.push_back({index, std::move(task)});
}

void ApplyQueue::when_auth_is_applied(Task task) {
  if (last_auth_change_ <= applied()) return task();
  when_applied(last_auth_change_, std::move(task));
}

Proposals::ApplyProgress ApplyQueue::progress() const {
  const Index index = applied();
  return {index, last_auth_change_ > index, has_yielded_ && !sliced_};
}

void ApplyQueue::on_append(std::span<const raft::Entry> entries) {
  if (!entries.empty()) last_auth_change_ = std::min(last_auth_change_, entries.front().index - 1);
  for (const raft::Entry& entry : entries) {
    if (entry.type != raft::EntryType::kNormal) continue;
    const std::optional<EntryView> view = decode_entry(entry.data);
    if (view && view->kind == EntryKind::kAuthChange) last_auth_change_ = entry.index;
  }
}

void ApplyQueue::push(raft::Ready& ready) {
  QUORATE_ASSERT(committed_.empty() || ready.committed.empty() || parts_.scheduler.stop_error() ||
                     committed_.back().index + 1 == ready.committed.front().index,
                 "committed entries come without gaps");
  parts_.times.on_committed(ready.committed);
  for (raft::Entry& entry : ready.committed) {
    committed_bytes_ += entry.bytes();
    committed_.push_back(std::move(entry));
  }
  for (raft::ConfigApplied& change : ready.config_changes) config_changes_.push_back(std::move(change));
}

void ApplyQueue::on_engine_synced() {
  if (!committed_.empty()) parts_.scheduler.schedule();
}

void ApplyQueue::run_soon() {
  if (is_single_member(parts_.raft)) return run(0);
  parts_.reads.release(applied());
  if ((committed_.empty() && !sliced_) || std::exchange(is_run_posted_, true)) return;
  parts_.scheduler.executor().post(scope_.guard([this] {
    is_run_posted_ = false;
    run(0);
  }));
}

void ApplyQueue::run(uint64_t yielded_ns) {
  const uint64_t group = kResponsesPerGroup * (1 + yielded_ns / kLongIterationNs);
  const uint64_t last_response = responses_ + (buggify("server: answers leave one by one") ? 1 : group);
  while (fetch_id_ == 0 && !has_yielded_ && !parts_.scheduler.stop_error()) {
    if (sliced_) {
      if (parts_.state.store().must_pause_parts()) break;
      apply_slice();
      continue;
    }
    if (committed_.empty() || parts_.health.must_pause_apply()) break;
    const bool has_peers = !is_single_member(parts_.raft);
    if (responses_ >= last_response && (has_peers || parts_.has_long_reads())) {
      yield();
      break;
    }
    if (has_peers && buggify("server: entries are applied later", 500'000)) break;  // at the next tick
    const raft::Entry& next = committed_.front();
    Applier::Needs needs;
    if (next.type == raft::EntryType::kNormal) needs = parts_.state.applier().needs(next.data);
    if (!needs.records.empty() && !fetch(std::move(needs.records))) return;
    apply_next(needs.slices);
  }
  parts_.reads.release(applied());
}

// Goes on in the next loop iteration.
void ApplyQueue::yield() {
  QUORATE_ASSERT(!has_yielded_, "nothing is applied after a yield");
  has_yielded_ = true;
  const uint64_t since_ns = parts_.scheduler.now_ns();
  parts_.scheduler.executor().post(scope_.guard([this, since_ns] {
    has_yielded_ = false;
    run(parts_.scheduler.now_ns() - since_ns);
    parts_.scheduler.schedule();
  }));
}

// Reads the records that decide the next entry's outcome. Returns whether they are there already.
bool ApplyQueue::fetch(std::vector<mvcc::KeyVersion> versions) {
  QUORATE_ASSERT(fetch_id_ == 0, "apply waits for one read at a time");
  fetch_id_ = ++fetches_;
  auto on_fetched = [this, id = fetch_id_, versions](const mvcc::Store::Fetched& fetched) {
    if (fetch_id_ != id || parts_.scheduler.stop_error()) return;  // a snapshot resets the id
    for (size_t i = 0; i < versions.size(); ++i) {
      if (fetched.error == mvcc::ReadError::kNone &&
          parts_.state.applier().resolve(versions[i], fetched.records[i]))
        continue;
      return events_.on_state_lost("a record that decides an apply cannot be read: revision " +
                                   std::to_string(versions[i].mod.main) + "/" +
                                   std::to_string(versions[i].mod.sub) + ": " + fetched.text);
    }
    fetch_id_ = 0;
    if (!is_starting_fetch_) parts_.scheduler.schedule();
  };
  is_starting_fetch_ = true;
  parts_.state.store().fetch(std::move(versions), std::move(on_fetched));
  is_starting_fetch_ = false;
  return fetch_id_ == 0;
}

void ApplyQueue::apply_next(bool in_slices) {
  const raft::Entry entry = std::move(committed_.front());
  committed_.pop_front();
  committed_bytes_ -= entry.bytes();
  QUORATE_ASSERT(committed_.empty() == (committed_bytes_ == 0), "the count of bytes matches the queue");
  if (!committed_.empty()) prefetch(committed_.front());
  std::optional<Waiter> waiter = parts_.proposals.take_waiter(entry);
  const uint64_t began_ns = parts_.slow_log.now_ns();
  if (in_slices) {
    sliced_ = std::make_unique<Sliced>(Sliced{entry, std::move(waiter), {}, began_ns});
    return apply_slice();
  }
  Outcome outcome;
  apply_whole(entry, waiter.has_value(), began_ns, outcome);
  finish(entry, waiter, began_ns, outcome);
}

void ApplyQueue::apply_slice() {
  const raft::Entry& entry = sliced_->entry;
  const Applier::Progress progress =
      parts_.state.applier().apply_slice(entry.index, entry.term, entry.data, sliced_->waiter.has_value(),
                                         &sliced_->outcome, events_.on_keys_changed);
  // Also after the last slice, because watchers get no events while the next entry is half applied.
  yield();
  if (progress == Applier::Progress::kRecords) fetch(parts_.state.applier().wanted());
  if (progress != Applier::Progress::kDone) return;
  const std::unique_ptr<Sliced> done = std::move(sliced_);
  record_metrics(done->entry, done->began_ns, done->outcome);
  finish(done->entry, done->waiter, done->began_ns, done->outcome);
}

void ApplyQueue::apply_whole(const raft::Entry& entry, bool has_waiter, uint64_t began_ns, Outcome& outcome) {
  if (entry.type == raft::EntryType::kNormal) {
    const auto changes = parts_.state.applier().apply(entry.index, entry.term, entry.data, has_waiter,
                                                      parts_.scheduler.now_ns(), &outcome);
    record_metrics(entry, began_ns, outcome);
    if (!changes.empty()) events_.on_keys_changed(changes);
    return;
  }
  if (entry.type == raft::EntryType::kNoOp)
    return parts_.state.applier().apply_nothing(entry.index, entry.term);
  while (!config_changes_.empty() && config_changes_.front().index < entry.index) config_changes_.pop_front();
  QUORATE_ASSERT(!config_changes_.empty() && config_changes_.front().index == entry.index,
                 "Raft reports the result of a membership change before it is applied");
  parts_.state.applier().apply_change(entry, config_changes_.front().error, &outcome);
  config_changes_.pop_front();
  events_.on_members_changed();
}

void ApplyQueue::finish(const raft::Entry& entry, std::optional<Waiter>& waiter, uint64_t began_ns,
                        Outcome& outcome) {
  log_change(*parts_.log, entry, outcome, parts_.state.store());
  outcome.times = parts_.times.take(entry.index);
  outcome.times.applying_ns = began_ns;
  if (waiter) {
    ++responses_;
    (*waiter)(outcome);
  }
  parts_.raft.on_applied(entry.index);
  parts_.reads.on_applied(entry.index);
  events_.on_applied(entry);
  if (entry.index == last_auth_change_) parts_.scheduler.schedule();  // proposals wait for it
  const raft::Leader* leader = parts_.raft.as_leader();
  if (leader != nullptr && !is_established_leader_ && entry.index >= leader->first_own) {
    is_established_leader_ = true;
    events_.on_leader_established();
  }
  if (subscribers_.empty()) return;
  for (Subscriber& subscriber : std::exchange(subscribers_, {})) {
    if (subscriber.index > entry.index)
      subscribers_.push_back(std::move(subscriber));
    else
      subscriber.task();
  }
}

void ApplyQueue::record_metrics(const raft::Entry& entry, uint64_t began_ns, const Outcome& outcome) {
  telemetry::NodeMetrics& metrics = parts_.metrics;
  const uint64_t took = parts_.slow_log.applied(began_ns, entry.data, outcome.error);
  if (parts_.slow_log.is_slow_apply(took)) ++metrics.slow_applies;
  const std::optional<EntryView> view = decode_entry(entry.data);
  if (!view) return;
  if (const auto kind = static_cast<size_t>(view->kind); kind < metrics.applied.size())
    metrics.applied[kind].duration.observe(!outcome.error, took);
  if (view->kind == EntryKind::kLeaseGrant && !outcome.error)
    metrics.lease_ttl.observe(static_cast<uint64_t>(outcome.lease_ttl));
}

void ApplyQueue::on_snapshot(Term term) {
  fetch_id_ = 0;
  if (const auto interrupted = std::move(sliced_))
    fail_waiter(interrupted->waiter, api::rpc_error(api::Error::kTimeoutDueToLeaderFail));
  // Raft delivers again what follows the snapshot.
  committed_.clear();
  committed_bytes_ = 0;
  config_changes_.clear();
  parts_.proposals.on_snapshot(term);
  for (Subscriber& subscriber : std::exchange(subscribers_, {}))
    when_applied(subscriber.index, std::move(subscriber.task));
}

void ApplyQueue::fail_all(const api::RpcError& error) {
  subscribers_.clear();
  if (sliced_) fail_waiter(sliced_->waiter, error);
}

}  // namespace quorate::server
