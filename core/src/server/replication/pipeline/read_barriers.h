// Holds each linearizable read until this member has applied what was committed before the read began. The
// reads of one loop iteration share a ReadIndex request.
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <variant>
#include <vector>

#include "raft/raft.h"
#include "server/replication/lease_changes.h"
#include "server/replication/proxyable.h"
#include "server/replication/scheduler.h"
#include "telemetry/node_metrics.h"

namespace quorate::server {

class ReadBarriers {
 public:
  using Done = UniqueFunction<void(const MaybeError&)>;
  struct Parts {
    Scheduler& scheduler;
    raft::RaftCore& raft;
    telemetry::NodeMetrics& metrics;
    Clock& stopwatch;
    uint64_t timeout_ns;  // for a read that finds no leader
  };
  explicit ReadBarriers(const Parts& parts) : parts_(parts) {}

  // `done` runs once; before this returns only after a stop. A read survives a change of leader.
  void wait(Done done) { wait_for_lease(0, std::move(done)); }
  // The same for the renewal of a lease that this member knows. It waits only for the entries that can affect
  // the renewal, and so usually for no disk.
  void wait_for_lease(lease::LeaseId lease, Done done) {
    enqueue({Callback(std::in_place_type<Done>, std::move(done)), 0, lease});
  }
  // The same as wait(), for a read that the leader could serve instead; see fail_proxyable().
  void wait_proxyable(ProxyableDone done) {
    enqueue({Callback(std::in_place_type<ProxyableDone>, std::move(done)), 0, 0});
  }
  size_t size() const;
  bool is_idle() const { return queued_.empty() && rounds_.empty(); }

  // Requests an index for the queued reads. Returns whether Raft was fed.
  bool submit();
  void on_ready(const raft::Ready& ready, Index applied);
  // The entries replace the log from their first index on.
  void on_append(std::span<const raft::Entry> entries);
  void on_applied(Index index) { lease_changes_.on_applied(index); }
  // Completes the reads whose index is applied.
  void release(Index applied);
  // Fails the reads that have found no leader in time.
  void expire();
  // Leaves to the leader the reads of wait_proxyable() that wait only for this member to apply their index.
  void fail_proxyable(const api::RpcError& error);
  void fail_all(const api::RpcError& error);

 private:
  using Callback = std::variant<Done, ProxyableDone>;
  struct Read {
    void done(const MaybeError& error, uint64_t confirmed_ns = 0);

    Callback callback;
    uint64_t expires_ns;
    lease::LeaseId lease;  // 0: it waits for every entry
  };
  struct Round {
    uint64_t context;
    std::optional<Index> index;  // once the leader has confirmed it
    std::vector<Read> reads;
    uint64_t confirmed_ns = 0;
  };
  void enqueue(Read read);
  void confirm(Round& round, Index index, Index applied);

  const Parts parts_;
  std::vector<Read> queued_;
  std::deque<Round> rounds_;
  uint64_t last_context_ = 0;
  LeaseChanges lease_changes_;
};

}  // namespace quorate::server
