#include "mvcc/hash/kv_hash_job.h"

#include <algorithm>

#include "base/buggify.h"
#include "mvcc/hash/parallel_hash.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {

void KvHashJob::hash_engine(bool has_all_writes) {
  batch_at_full_start_ = store().engine.batch_at_full_start();
  const bool may_use_threads = has_all_writes && bump_ == 0;
  auto on_collected = [self = keep_alive(), this, may_use_threads](KeptRevisions kept) {
    constexpr uint64_t kLargeStoreBytes = 32u << 20;
    result().has_live_keys = kept.has_live_keys;
    kept_ = std::move(kept);
    const bool is_large =
        store().compaction.logical_size() >= kLargeStoreBytes || buggify("mvcc: a parallel hash", 700'000);
    if (is_large && may_use_threads) return hash_on_threads();
    scan_records();
  };
  collect_kept_revisions(store(), result().revision, result().compacted, std::move(on_collected));
}

void KvHashJob::hash_on_threads() {
  auto on_progress = [this](uint64_t records) {
    report_progress(records);
    return is_wanted();
  };
  auto done = [self = keep_alive(), this](std::optional<uint32_t> hash) {
    if (!is_wanted()) return give_up();
    if (!hash) return scan_records();
    result().hash = *hash;
    finish({});
  };
  hash_in_parallel(store().runtime.executor, store().engine, store().ledger, store().scope().alive(),
                   {.seed = KvDigest::seed(),
                    .revision = result().revision,
                    .compacted = result().compacted,
                    .kept = &kept_.revisions,
                    .threads = std::clamp(store().options.worker_threads, 2u, 8u),
                    .on_progress = on_progress,
                    .done = std::move(done)});
}

void KvHashJob::scan_records() {
  run(scan_.emplace(batch_at_full_start_, result().revision,
                    KvDigest(result().compacted, std::exchange(kept_, {}), bump_)));
}

void KvHashJob::on_scanned() {
  if (!scan_->add_unsynced(store().unsynced)) return wait_for_engine();
  result().hash = scan_->digest().hash();
  result().bumped_hash = scan_->digest().bumped_hash();
  finish({});
}

void StoreImpl::hash_kv_bumped(int64_t revision, int64_t bump, UniqueFunction<void(const Hash&)> done,
                               UniqueFunction<bool()> wanted) {
  Hash answer;
  if (revision < 0)
    answer.hash = KvDigest::seed();  // as etcd answers
  else
    answer.error = parts_.reads.check_revision(&revision);
  if (revision >= 0 && answer.error == ReadError::kNone) {
    HashJob::Caller caller{std::move(done), std::move(wanted)};
    return std::make_shared<KvHashJob>(parts_.reads, parts_.writer, std::move(caller), bump)->start(revision);
  }
  answer.revision = revision;
  answer.compacted = parts_.state.compacted;
  answer.current_revision = parts_.state.revision;
  done(answer);
}

}  // namespace quorate::mvcc
