// Applies committed entries in order without holding up the loop, and notifies those who wait for them.
//
// It yields within a large entry, and while it reads the records that an entry needs. In a cluster, or beside
// long reads, it also yields after a few dozen responses (docs/adr/0011-crowds-are-answered-in-parts.md).
//
// [loop] Borrows its parts; the store must complete no read after the queue is destroyed.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "runtime/scope.h"
#include "server/replication/pipeline/log_times.h"
#include "server/replication/pipeline/proposals.h"
#include "server/replication/pipeline/read_barriers.h"
#include "server/replication/slow_log.h"
#include "server/state/applier.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class ApplyQueue {
 public:
  struct Parts {
    Scheduler& scheduler;
    plugin::Log* log;
    raft::RaftCore& raft;
    const MemberHealth& health;
    Proposals& proposals;
    ReadBarriers& reads;
    ReplicatedState& state;
    SlowLog& slow_log;
    LogTimes& times;
    telemetry::NodeMetrics& metrics;
    std::function<bool()> has_long_reads;  // such as lists, which take a step in each iteration
  };
  struct Events {
    std::function<void(std::span<const mvcc::Event>)> on_keys_changed;
    std::function<void()> on_members_changed;
    std::function<void(const raft::Entry&)> on_applied;     // after the entry's waiter
    std::function<void()> on_leader_established;            // see is_established_leader()
    std::function<void(const std::string&)> on_state_lost;  // nothing more is applied until on_snapshot()
  };
  ApplyQueue(const Parts& parts, Events events) : parts_(parts), events_(std::move(events)) {}
  ApplyQueue(const ApplyQueue&) = delete;
  ApplyQueue& operator=(const ApplyQueue&) = delete;

  // Runs `task` once the entry at `index` is applied, possibly before this returns. Never while an entry is
  // half applied, because the leases and members would show that. A stop drops the task.
  void when_applied(Index index, Task task);
  // The same for the changes of users and roles that the log holds now. Another member may have acknowledged
  // one already, so a leader authorizes no caller before that.
  void when_auth_is_applied(Task task);
  // This member leads, and has applied the first entry of its term.
  bool is_established_leader() const { return is_established_leader_; }
  Index applied() const { return parts_.state.store().applied(); }
  Proposals::ApplyProgress progress() const;
  uint64_t backlog_bytes() const { return committed_bytes_; }
  bool is_idle() const { return committed_.empty() && !sliced_ && fetch_id_ == 0; }

  // The entries replace the log from their first index on.
  void on_append(std::span<const raft::Entry> entries);
  // Takes the committed entries and membership changes.
  void push(raft::Ready& ready);
  void on_not_leader() { is_established_leader_ = false; }
  // The engine's progress may end a pause.
  void on_engine_synced();
  // A single member applies now. In a cluster the messages of this loop iteration leave first, so that the
  // other members work meanwhile.
  void run_soon();
  // The store and the applier are now those of a snapshot, whose last entry has this term.
  void on_snapshot(Term term);
  void fail_all(const api::RpcError& error);

 private:
  struct Subscriber {
    Index index;
    Task task;
  };
  struct Sliced {
    raft::Entry entry;
    std::optional<Waiter> waiter;
    Outcome outcome;
    uint64_t began_ns;
  };

  void run(uint64_t yielded_ns);
  void yield();
  bool fetch(std::vector<mvcc::KeyVersion> versions);
  void apply_next(bool in_slices);
  void apply_slice();
  void apply_whole(const raft::Entry& entry, bool has_waiter, uint64_t began_ns, Outcome& outcome);
  void finish(const raft::Entry& entry, std::optional<Waiter>& waiter, uint64_t began_ns, Outcome& outcome);
  void record_metrics(const raft::Entry& entry, uint64_t began_ns, const Outcome& outcome);

  const Parts parts_;
  const Events events_;
  std::deque<raft::Entry> committed_;
  uint64_t committed_bytes_ = 0;
  std::deque<raft::ConfigApplied> config_changes_;  // committed, and not applied yet
  std::unique_ptr<Sliced> sliced_;                  // the entry that is half applied
  std::vector<Subscriber> subscribers_;
  Index last_auth_change_;  // the log has no change of users or roles after it
  uint64_t responses_ = 0;
  uint64_t fetch_id_ = 0, fetches_ = 0;  // the read that apply waits for; 0: none
  bool is_starting_fetch_ = false;
  bool is_run_posted_ = false;
  bool has_yielded_ = false;
  bool is_established_leader_ = false;
  Scope scope_{&parts_.scheduler.executor()};
};

}  // namespace quorate::server
