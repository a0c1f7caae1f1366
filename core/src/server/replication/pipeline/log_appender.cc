#include "server/replication/pipeline/log_appender.h"

#include <algorithm>

#include "server/replication/single_member.h"
#include "telemetry/log.h"

namespace quorate::server {

void LogAppender::append(raft::AppendTask task) {
  QUORATE_ASSERT(unsynced_.empty() || unsynced_.back().id.number < task.id.number, "appends come in order");
  parts_.times.on_appended(task.entries);
  wal::Batch batch;
  batch.hard_state = task.hard_state;
  batch.entries = std::move(task.entries);
  if (task.base) {
    QUORATE_ASSERT(pending_base_ && pending_base_->index == task.base->index, "the base was announced");
    batch.base = pending_base_;
  }
  unsynced_.push_back({task.id, std::move(batch)});
  // A single member refuses writes when they are proposed. A held entry would only block its reads.
  if (!directory_error_.empty() && !is_single_member(parts_.raft)) is_held_ = true;
  if (!awaits_retry_ && !is_held_) write(unsynced_.back());
}

void LogAppender::set_directory_error(std::string error) {
  directory_error_ = std::move(error);
  if (is_held_ && directory_error_.empty()) retry_later();
}

// A sync on the loop is cheaper than one on a worker thread, but a member cannot respond while it hangs. A
// leader must, and so must a follower with clients. Under a light load the saving is not worth that risk
// either.
void LogAppender::choose_sync_thread() {
  constexpr uint64_t kBusyNs = 5'000'000;
  const bool is_busy = parts_.scheduler.now_ns() < last_write_ns_ + kBusyNs;
  parts_.wal.allow_inline(is_single_member(parts_.raft) ||
                          (is_busy && !parts_.raft.is_leader() && !parts_.has_clients()));
}

void LogAppender::write(const Append& append) {
  ++writes_in_flight_;
  choose_sync_thread();
  last_write_ns_ = parts_.scheduler.now_ns();
  const auto base = append.batch.base ? std::optional(append.batch.base->index) : std::nullopt;
  parts_.wal.append(append.batch,
                    [this, id = append.id, base](const plugin::Status& status, const wal::Appended&) {
                      QUORATE_ASSERT(writes_in_flight_ != 0, "each write completes once");
                      --writes_in_flight_;
                      if (parts_.scheduler.stop_error()) return;
                      if (status.ok()) return on_durable(id, base);
                      if (status.code() == plugin::Code::kNoSpace) return on_no_space();
                      parts_.on_fatal(std::string("the write-ahead log failed: ") + status.text());
                    });
}

void LogAppender::on_durable(const raft::AppendId& id, std::optional<Index> base) {
  if (std::exchange(was_full_, false))
    log_info(parts_.log, "the disk of the write-ahead log has space again; writes are served");
  for (; !unsynced_.empty() && unsynced_.front().id.number <= id.number; unsynced_.pop_front())
    parts_.times.on_durable(unsynced_.front().batch.entries);
  if (pending_base_ && base == pending_base_->index) {
    pending_base_.reset();
    parts_.on_base_durable();
  }
  parts_.raft.on_append_done(id);
  parts_.scheduler.schedule();
}

// Nothing was written. The entries are in Raft's log and cannot be refused any more, so their clients wait.
void LogAppender::on_no_space() {
  awaits_retry_ = true;
  if (!std::exchange(was_full_, true))
    log_error(parts_.log, "the disk of the write-ahead log is full; writes are refused until there is space");
  if (writes_in_flight_ == 0) retry_later();
}

void LogAppender::retry_later() {
  constexpr uint64_t kRetryNs = 200'000'000;
  Executor& executor = parts_.scheduler.executor();
  executor.cancel(retry_timer_);
  retry_timer_ = executor.at(parts_.scheduler.now_ns() + kRetryNs, [this] {
    if (parts_.scheduler.stop_error()) return;
    if (is_held_ && (writes_in_flight_ != 0 || !directory_error_.empty())) return retry_later();
    QUORATE_ASSERT(writes_in_flight_ == 0, "nothing is written while a retry is awaited");
    awaits_retry_ = is_held_ = false;
    for (const Append& append : unsynced_) write(append);
  });
}

void LogAppender::on_engine_synced(Index index) {
  // Until the new base is durable, a restart would use the previous store and its log.
  if (!pending_base_) parts_.wal.release(std::min(index, parts_.wal.durable().index));
}

}  // namespace quorate::server
