// The path of a write: requests of one turn of the loop become one proposal batch, one append to the log,
// and, once that is durable and committed, an apply each, in order. Linearizable reads of a turn share one
// read index.
//
//   propose ─▶ (end of turn) ─▶ RaftCore ─▶ Wal ─▶ RaftCore ─▶ apply ─▶ waiter
//                    └─ not leading: handed to the leader; the entry comes back through the log
//
// [loop] Nothing here blocks but the log's fsync, where that is cheaper than a helper thread: on a quick
// disk, and not while leading others (docs/adr/0007-followers-sync-on-the-loop.md).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "api/errors.h"
#include "quorate/memory_budget.h"
#include "quorate/runtime.h"
#include "raft/raft.h"
#include "server/replication/log_retention.h"
#include "server/replication/member_health.h"
#include "server/replication/pipeline/apply_queue.h"
#include "server/replication/pipeline/log_appender.h"
#include "server/replication/pipeline/outbox.h"
#include "server/replication/pipeline/proposals.h"
#include "server/replication/pipeline/read_barriers.h"
#include "server/replication/scheduler.h"

namespace quorate::server {

class Pipeline {
 public:
  struct Parts {
    Runtime runtime;
    Scheduler& scheduler;
    ReadBarriers& reads;
    LogAppender& appender;
    const MemberHealth& health;
    Proposals& proposals;
    ApplyQueue& apply_queue;
    LogRetention& retention;
    raft::RaftCore& raft;
    MemoryBudget budget;
  };
  // What the node is told. All [loop].
  struct Events {
    std::function<void(const raft::SoftState&)> on_role;
    std::function<void()> on_flushed;

    // ---- Towards other members; never called in a cluster of one.
    std::function<void(MemberId, Index least)> need_snapshot;  // see Snapshots::need
    std::function<void(const raft::SnapshotOffer&)> snapshot_offer;
  };
  Pipeline(Parts parts, Events events);
  ~Pipeline();

  // Lets the raft core's outputs happen; called at the end of every turn in which something was fed to it.
  void turn(Outbox& outbox);
  // To be called now and then in a cluster of several: gives up what has waited for too long.
  void tick();
  // Nothing is under way that waits for another member, a disk or its time.
  bool at_rest() const;
  // The engine has synced up to there: the log below is not needed for recovery.
  void on_synced(Index index);
  void on_applied(Index index);

  // The state machine is another from now on, as RaftCore::install_snapshot has just been told: at
  // meta.index, in `directory`.
  struct Installed {
    raft::SnapshotMeta meta;
    std::string directory;
    std::string members;
  };
  void install(const Installed& installed);

  // Every waiter gets this error, now and from now on.
  void stop(const api::RpcError& error);

 private:
  uint64_t now_ns() const { return parts_.runtime.executor->clock().monotonic_ns(); }
  void handle(raft::Ready ready, Outbox& outbox);
  void send(raft::Envelope envelope, Outbox& outbox);
  bool has_apply_backlog() const;
  void append(raft::AppendTask task);

  void tell_commit_soon();

  Parts parts_;
  Events events_;
  TimerId tell_timer_ = 0;
  Index told_commit_;  // to the other members, at the latest when tell_timer_ is due
  // Since its start or its last snapshot, this member has acknowledged only entries that were committed.
  bool catching_up_ = true;
  std::optional<raft::Envelope> held_ack_;  // see send()
};

}  // namespace quorate::server
