#include "server/replication/pipeline.h"

#include <algorithm>

#include "base/buggify.h"
#include "server/replication/single_member.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMillisecond = 1'000'000;
// Until the other members are told of a commit that no append has carried meanwhile.
constexpr uint64_t kTellCommitNs = 1 * kMillisecond;

}  // namespace

Pipeline::Pipeline(Parts parts, Events events) : parts_(parts), events_(std::move(events)) {
  const raft::RaftLog& log = parts_.raft.log();
  for (Index i = std::max(log.base().index, parts_.raft.applied_index()) + 1; i <= log.last().index;
       i = i + 1) {
    parts_.apply_queue.on_append({&log.at(i), 1});
    parts_.reads.on_append({&log.at(i), 1});
  }
}

Pipeline::~Pipeline() { parts_.runtime.executor->cancel(tell_timer_); }

// What happens within a turn (an inline fsync, an apply that answers a client) feeds the core again: the loop
// goes on until nothing is left, so that a whole round trip of a lone voter takes one turn.
void Pipeline::turn(Outbox& outbox) {
  outbox.begin_step();
  parts_.apply_queue.run_soon();  // what waited for records, or for the engine
  if (held_ack_ && !parts_.scheduler.stop_error() && !has_apply_backlog())
    outbox.send(*std::exchange(held_ack_, std::nullopt));
  while (!parts_.scheduler.stop_error()) {
    const bool proposed =
        parts_.proposals.has_unsent() && parts_.proposals.submit(parts_.apply_queue.progress());
    const bool asked = parts_.reads.submit();
    if (!proposed && !asked && !parts_.raft.has_ready()) break;
    while (parts_.raft.has_ready()) handle(parts_.raft.take_ready(), outbox);
  }
  parts_.scheduler.on_drained();
  parts_.proposals.postponed().wake();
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
         parts_.appender.is_idle() && parts_.apply_queue.is_idle() && !parts_.health.is_out_of_space();
}

// ---- What the core wants done
// --------------------------------------------------------------------------------------

void Pipeline::handle(raft::Ready ready, Outbox& outbox) {
  for (raft::Envelope& envelope : ready.messages) send(std::move(envelope), outbox);
  if (ready.append) append(std::move(*ready.append));
  parts_.apply_queue.push(ready);
  parts_.reads.on_ready(ready, parts_.apply_queue.applied());
  if (ready.soft_state) parts_.retention.update();
  for (MemberId member : ready.need_snapshot) events_.need_snapshot(member, parts_.retention.begin(member));
  for (const raft::EntriesWanted& wanted : ready.entries_wanted) parts_.retention.read(wanted);
  for (const raft::SnapshotOffer& offer : ready.snapshot_offers) events_.snapshot_offer(offer);
  if (ready.soft_state) {
    if (ready.soft_state->role != raft::RoleKind::kLeader) parts_.apply_queue.on_not_leader();
    if (ready.soft_state->leader) parts_.proposals.on_leader_known();
    events_.on_role(*ready.soft_state);
  }
  parts_.apply_queue.run_soon();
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
  return parts_.apply_queue.backlog_bytes() > parts_.budget.apply_backlog() && parts_.health.may_delay_acks();
}

// ---- The log
// ---------------------------------------------------------------------------------------------------------

void Pipeline::append(raft::AppendTask task) {
  parts_.apply_queue.on_append(task.entries);
  parts_.reads.on_append(task.entries);
  parts_.appender.append(std::move(task));
}

void Pipeline::on_synced(Index index) {
  parts_.appender.on_engine_synced(index);
  parts_.apply_queue.on_engine_synced();  // may have been paused
}

void Pipeline::on_applied(Index index) {
  parts_.retention.trim_memory(index);
  if (held_ack_ && !has_apply_backlog()) parts_.scheduler.schedule();
}

// ---- Another state machine, and the end
// -------------------------------------------------------------------------------

void Pipeline::install(const Installed& installed) {
  catching_up_ = true;
  parts_.appender.expect_base(
      {installed.meta.index, installed.meta.term, installed.members, installed.directory});
  parts_.apply_queue.on_snapshot(installed.meta.term);
  parts_.scheduler.schedule();
}

void Pipeline::stop(const api::RpcError& error) {
  parts_.scheduler.stop(error);
  parts_.apply_queue.fail_all(error);
  parts_.proposals.fail_all(error);
  parts_.reads.fail_all(error);
}

}  // namespace quorate::server
