// Makes Raft's appends durable in order, and repeats them while the disk is full.
//
// [loop] Borrows its parts; the WAL must complete no write after the appender is destroyed. A sync may block
// the loop where that is cheaper than a worker thread (docs/adr/0007-followers-sync-on-the-loop.md).
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "raft/raft.h"
#include "server/replication/pipeline/log_times.h"
#include "server/replication/scheduler.h"
#include "wal/wal.h"

namespace quorate::server {

class LogAppender {
 public:
  struct Parts {
    Scheduler& scheduler;
    plugin::Log* log;
    raft::RaftCore& raft;
    wal::Wal& wal;
    LogTimes& times;
    std::function<bool()> has_clients;                 // a client has a call open at this member
    std::function<void()> on_base_durable;             // see expect_base()
    std::function<void(const std::string&)> on_fatal;  // the log cannot be trusted any more
  };
  explicit LogAppender(Parts parts) : parts_(std::move(parts)) {}
  ~LogAppender() { parts_.scheduler.executor().cancel(retry_timer_); }
  LogAppender(const LogAppender&) = delete;
  LogAppender& operator=(const LogAppender&) = delete;

  // Notifies Raft once the task is durable.
  void append(raft::AppendTask task);
  // Raft has installed a snapshot, so one of its next tasks restarts the log at this base.
  void expect_base(wal::Base base) { pending_base_ = std::move(base); }
  // Releases the log that a recovery no longer needs.
  void on_engine_synced(Index index);
  // To be called periodically too, because others also write to the WAL.
  void choose_sync_thread();

  // While this is not empty, a restart would not find the log. Appends wait, as they do on a full disk.
  void set_directory_error(std::string error);
  const std::string& directory_error() const { return directory_error_; }

  // From a write that found no space until one succeeds.
  bool is_full() const { return awaits_retry_ || was_full_; }
  bool is_idle() const { return unsynced_.empty(); }

 private:
  struct Append {
    raft::AppendId id;
    wal::Batch batch;
  };
  void write(const Append& append);
  void on_durable(const raft::AppendId& id, std::optional<Index> base);
  void on_no_space();
  void retry_later();

  const Parts parts_;
  std::deque<Append> unsynced_;
  std::optional<wal::Base> pending_base_;  // until it is durable
  uint64_t writes_in_flight_ = 0;
  uint64_t last_write_ns_ = 0;
  bool awaits_retry_ = false;
  bool was_full_ = false;
  bool is_held_ = false;  // some appends wait for the directory
  std::string directory_error_;
  TimerId retry_timer_ = 0;
};

}  // namespace quorate::server
