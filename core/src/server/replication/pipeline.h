// The path of a write: requests of one turn of the loop become one proposal batch, one append to the log,
// and, once that is durable and committed, an apply each, in order. Linearizable reads of a turn share one
// read index.
//
//   propose ─▶ (end of turn) ─▶ RaftCore ─▶ Wal ─▶ RaftCore ─▶ apply ─▶ waiter
//                    └─ not leading: handed to the leader; the entry comes back through the log
//
// What has surely had no effect (its leader was deposed before it was committed) is proposed again by itself,
// until its time is over; what may have had one never is.
//
// In a cluster the messages of a turn leave first; what is committed is applied, and clients are answered,
// after that. Of a crowd a few dozen are answered in a turn, and what they ask next gathers until all have
// been (docs/adr/0011-crowds-are-answered-in-parts.md).
//
// [loop] Nothing here blocks but the log's fsync, where that is cheaper than a helper thread: on a quick
// disk, and not while leading others (docs/adr/0007-followers-sync-on-the-loop.md).
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "api/errors.h"
#include "quorate/base/function.h"
#include "quorate/memory_budget.h"
#include "quorate/runtime.h"
#include "raft/raft.h"
#include "server/replication/log_retention.h"
#include "server/replication/member_health.h"
#include "server/replication/pipeline/log_appender.h"
#include "server/replication/pipeline/outbox.h"
#include "server/replication/pipeline/proposals.h"
#include "server/replication/pipeline/read_barriers.h"
#include "server/replication/scheduler.h"
#include "server/replication/slow_log.h"
#include "server/state/applier.h"
#include "telemetry/node_metrics.h"
#include "wal/wal.h"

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
    raft::RaftCore& raft;
    wal::Wal& wal;
    Applier* applier;
    mvcc::Store* store;
    SlowLog& slow;
    telemetry::NodeMetrics& metrics;
    MemoryBudget budget;
    uint64_t retained_log_bytes = 0;  // see NodeOptions
  };
  // What the node is told. All [loop].
  struct Events {
    std::function<void(std::span<const mvcc::Event>)> on_events;  // of an entry that changed keys
    std::function<void(const raft::SoftState&)> on_role;
    std::function<void()> on_leading;                           // the leader has applied its own first entry
    std::function<void(const std::string& why)> on_state_lost;  // apply cannot go on with what is there
    std::function<void()> on_change;                            // a membership change was applied
    std::function<void(const raft::Entry&)> on_applied;         // every entry
    std::function<void()> on_flushed;

    // ---- Towards other members; never called in a cluster of one.
    std::function<void(MemberId, Index least)> need_snapshot;  // see Snapshots::need
    std::function<void(const raft::SnapshotOffer&)> snapshot_offer;
  };
  Pipeline(Parts parts, Events events);
  ~Pipeline();

  // Calls `task` once the entry at `index` has been applied here; at once if it has, unless another one is
  // half applied: what is not in the store (leases, members) shows that.
  void when_applied(Index index, Task task);
  // Calls `task` once the changes of users and roles that the log holds now are applied. Another member may
  // have acknowledged one of them already, so a leader judges no caller before that.
  void when_auth_is_applied(Task task);
  // Lets the raft core's outputs happen; called at the end of every turn in which something was fed to it.
  void turn(Outbox& outbox);
  // To be called now and then in a cluster of several: gives up what has waited for too long.
  void tick();
  // Nothing is under way that waits for another member, a disk or its time.
  bool at_rest() const;
  // The engine has synced up to there: the log below is not needed for recovery.
  void on_synced(Index index);
  // Entries behind this index stay in memory (up to a limit), since an outgoing snapshot will need them. To
  // be called also when a snapshot has been offered: the log behind it is kept on disk.
  void pin(Index index);

  // The state machine is another from now on, as RaftCore::install_snapshot has just been told: at
  // meta.index, in `directory`.
  struct Installed {
    raft::SnapshotMeta meta;
    std::string directory;
    std::string members;
  };
  void install(Installed installed, Applier* applier, mvcc::Store* store);

  Index applied() const { return parts_.store->applied(); }
  bool leading() const { return leading_; }
  // Every waiter gets this error, now and from now on.
  void stop(const api::RpcError& error);

 private:
  struct Applied {
    Index index;
    Task task;
  };
  struct Sliced {
    raft::Entry entry;
    std::optional<Waiter> waiter;
    Outcome outcome;
    uint64_t began_ns;
  };

  uint64_t now_ns() const { return parts_.runtime.executor->clock().monotonic_ns(); }
  void note_appended(const raft::Entry& entry);
  bool has_unapplied_auth_change() const { return last_auth_change_ > applied(); }
  void handle(raft::Ready ready, Outbox& outbox);
  void send(raft::Envelope envelope, Outbox& outbox);
  bool has_apply_backlog() const;
  void append(raft::AppendTask task);

  void apply_soon();
  // `waited_ns`: for others, since it stopped.
  void apply_committed(uint64_t waited_ns = 0);
  void let_others_first();
  void tell_commit_soon();
  bool fetch(std::vector<mvcc::KeyVersion> missing);
  void apply(const raft::Entry& entry, bool in_slices);
  void apply_slice();
  void apply_entry(const raft::Entry& entry, bool answer, Outcome* outcome);
  void applied(const raft::Entry& entry, std::optional<Waiter>& waiter, Outcome& outcome);
  void record_apply(const raft::Entry& entry, uint64_t began_ns, const Outcome& outcome);
  void trim_log(Index applied);

  Parts parts_;
  Events events_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  bool leading_ = false;
  uint64_t fetching_ = 0;  // not 0: the next entry waits for records that decide it; which fetch that is
  uint64_t fetches_ = 0;
  bool fetch_returns_ = false;
  std::unique_ptr<Sliced> sliced_;  // the entry that is being applied, if that takes several turns
  bool others_first_ = false;       // what is applied next, a slice or an entry, is for a later turn
  uint64_t answered_ = 0;           // requests of this member, by an apply
  TimerId tell_timer_ = 0;
  Index told_commit_;       // to the other members, at the latest when tell_timer_ is due
  Index last_auth_change_;  // the log has no change of users or roles after it
  std::deque<raft::Entry> committed_;
  uint64_t committed_bytes_ = 0;
  bool applies_soon_ = false;
  std::deque<raft::ConfigApplied> changes_;  // of entries that are committed and not applied yet
  Index pinned_ = Index(UINT64_MAX);
  LogRetention retention_;
  // Since its start or its last snapshot, this member has acknowledged only entries that were committed.
  bool catching_up_ = true;
  std::optional<raft::Envelope> held_ack_;  // see send()
  std::vector<Applied> when_applied_;
};

}  // namespace quorate::server
