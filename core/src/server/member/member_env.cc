#include "server/member/member_env.h"

#include "base/buggify.h"

namespace quorate::server {
namespace {

// Between two steps of comparing the engine's contents with what was written to it (mvcc/scrub.h).
constexpr uint64_t kScrubIntervalNs = kSecond;

}  // namespace

MemberEnv::MemberEnv(NodeEnvironment environment, NodeOptions node_options)
    : host(environment), options(std::move(node_options)), slow_log(runtime, stopwatch(), options) {}

Clock* MemberEnv::stopwatch() const {
  return host.stopwatch != nullptr ? host.stopwatch : &runtime.executor->clock();
}

wal::Options MemberEnv::wal_options() const {
  return {.directory = data_dir.wal_directory(),
          .segment_bytes = options.wal_segment_bytes,
          .sync = !options.unsafe_no_fsync,
          .clock = stopwatch(),
          .metrics = &metrics->wal,
          .waiting_since = host.log_write_began,
          .running_ns = host.running_ns};
}

mvcc::StoreOptions MemberEnv::store_options() const {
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

}  // namespace quorate::server
