#include "server/replication/replica.h"

#include <algorithm>

#include "base/buggify.h"
#include "server/disk/rollback_guard.h"

namespace quorate::server {
namespace {

// Between two steps of comparing the engine's contents with what was written to it (mvcc/scrub.h).
constexpr uint64_t kScrubIntervalNs = 1'000'000'000;

// The shortest lease, as in etcd: 1.5 election timeouts, rounded up to whole seconds.
int64_t min_ttl_seconds(const NodeOptions& o) {
  const uint64_t ms = o.election_ms / o.heartbeat_ms * 3 / 2 * o.heartbeat_ms;
  return static_cast<int64_t>((ms + 999) / 1000);
}

}  // namespace

Replica::Replica(NodeEnvironment node_environment, NodeOptions node_options)
    : environment(node_environment),
      options(std::move(node_options)),
      lessor(min_ttl_seconds(options)),
      slow_log(runtime, stopwatch(), options) {}

Clock* Replica::stopwatch() const {
  return environment.stopwatch != nullptr ? environment.stopwatch : &runtime.executor->clock();
}

bool Replica::is_learner() const {
  const MemberInfo* self = membership.find(membership.self);
  return self != nullptr && self->is_learner;
}

bool Replica::is_only_voter() const {
  const raft::Config& config = raft->config();
  return config.voters.size() == 1 && !config.joint() && config.voters.contains(raft->id());
}

wal::Options Replica::wal_options() const {
  return {.directory = data_dir.wal_directory(),
          .segment_bytes = options.wal_segment_bytes,
          .sync = !options.unsafe_no_fsync,
          .clock = stopwatch(),
          .metrics = &metrics->wal,
          .waiting_since = environment.log_write_began};
}

mvcc::StoreOptions Replica::store_options() const {
  mvcc::StoreOptions out{.cache_bytes = options.cache_bytes,
                         .sync_bytes = options.budget.engine_sync(),
                         .sync_entries = options.snapshot_entries,
                         .sync_pause_ns = options.snapshot_pause_ns,
                         .compaction_batch = options.compaction_batch_limit,
                         .compaction_pause_ns = options.compaction_sleep_ns,
                         .scrub_interval_ns = kScrubIntervalNs};
  out.min_cache_bytes = options.min_cache_bytes;
  out.unsynced_bytes = options.budget.unsynced_writes() / 2;  // the engine's buffers fill meanwhile, too
  if (buggify("server: a large entry pauses after a few keys", 300'000)) {
    out.part_bytes = 1 << 10;
    out.sync_bytes = 2 << 10;
    out.unsynced_bytes = 4 << 10;
  }
  out.compaction_follows_writes = options.compaction_follows_writes;
  out.index_records = options.keeps_index_records();
  out.worker_threads = options.worker_threads;
  out.cold_read_bytes = options.budget.long_responses(options.worker_threads);
  out.is_volatile = engine_is_volatile();
  out.metrics = {metrics, &metrics->store};
  out.stopwatch = stopwatch();
  return out;
}

plugin::Status Replica::restore_state(const mvcc::Recovered& recovered) {
  wal->require_version(wal_version_for_state(recovered.meta));
  lessor.clear();
  alarms.clear();
  auth.clear();
  tokens.clear();
  v2.clear();
  standby = {};
  applier =
      std::make_unique<Applier>(Applier::State{*store, lessor, alarms, membership, auth, tokens, v2, standby},
                                options.apply_slice_keys);
  return applier->restore(recovered, now_ns());
}

}  // namespace quorate::server
