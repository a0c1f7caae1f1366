// What a read may use. It changes nothing through this but the cache.
//
// [loop] Private to mvcc.
#pragma once

#include <memory>
#include <optional>

#include "mvcc/compaction.h"
#include "mvcc/read/cold_reader.h"
#include "mvcc/read/range_plan.h"
#include "mvcc/read/recent_counts.h"
#include "mvcc/read/recent_ranges.h"
#include "mvcc/slices.h"
#include "runtime/semaphore.h"

namespace quorate::mvcc {

struct ReadSources {
  const Runtime runtime;
  const StoreOptions& options;
  const State& state;
  KeyIndex& index;  // its entries point into the cache
  RecordCache& cache;
  ReadPins& pins;
  const UnsyncedBatches& unsynced;
  const Ledger& ledger;
  const HistoryCompaction& compaction;
  EngineSession& engine;
};

class ReadContext : public ReadSources {
 public:
  explicit ReadContext(const ReadSources& sources) : ReadSources(sources) {}
  // Drops the reads that wait.
  void end_callbacks();

  // Replaces a revision of 0 or less by the current one.
  ReadError check_revision(int64_t* revision) const;
  // The live version of a key, and the live keys, at a revision that need not be published yet.
  std::optional<KeyVersion> get_at(int64_t revision, std::string_view key) const;
  void scan_at(int64_t revision, const api::Interval& interval,
               const std::function<bool(std::string_view key, const KeyVersion&)>& visit, Walk* walk) const;

  // Null, or where the record is in memory. One that is about to leave the cache is added again.
  const uint8_t* find_in_memory(FoundKey& item);
  // Adds the record to the cache, if it is its key's newest.
  void remember(FoundKey& item, plugin::ByteView record);
  // Also reports damage.
  Fetched failed_read(Revision revision, const plugin::Status& status);

  // As in Store. Other reads build on these.
  void fetch(const std::vector<KeyVersion>& versions, UniqueFunction<void(const Fetched&)> done,
             int64_t live_at, bool is_urgent);
  void history(Revision from, uint64_t max_bytes, bool with_previous,
               UniqueFunction<void(Store::History)> done);

  // Runs a slice of long work in a later loop iteration, unless the store is gone by then.
  template <typename F>
  void post_slice(F task) {
    slices_->add(scope_.guard(std::move(task)));
  }
  const Scope& scope() const { return scope_; }
  // The last two leave some threads to the first.
  ColdReader& urgent() { return urgent_; }  // a few keys, or what the apply or a live watcher waits for
  ColdReader& bulk() { return bulk_; }
  ReadQueue& scans() { return scans_; }
  uint64_t reading_since_ns() const { return progress_.since_ns(); }
  RecentRanges& recent_ranges() { return recent_ranges_; }
  RecentCounts& recent_counts() { return recent_counts_; }
  // Semaphores for the reads that take much memory.
  const std::shared_ptr<Semaphore>& sort_permits() { return sort_permits_; }
  Semaphore& hash_permit() { return *hash_permit_; }
  Semaphore& usage_permit() { return *usage_permit_; }

 private:
  static constexpr uint32_t kMaxSorts = 4;  // at a time, of about a MiB each
  // Lane::kRead has at least 16 threads.
  static constexpr uint32_t kBulkThreads = 9, kScanThreads = 3;
  // The most that a list reads at once. Replays, sorts and repairs read more, but limit their own number. If
  // one of them took the whole budget, every list would wait for its last round.
  static constexpr uint64_t kMaxBulkCharge = 128u << 10;

  Scope scope_{runtime.executor};
  RecentRanges recent_ranges_;
  RecentCounts recent_counts_;
  ReadProgress progress_;
  ColdReader urgent_{runtime.executor, &engine, &progress_, options, SIZE_MAX, UINT64_MAX};
  ColdReader bulk_{
      runtime.executor, &engine, &progress_, options, std::max(kBulkThreads, options.worker_threads),
      kMaxBulkCharge};
  ReadQueue scans_{runtime.executor, &engine, &progress_, std::max(kScanThreads, options.worker_threads / 2)};
  const std::shared_ptr<Slices> slices_ = std::make_shared<Slices>(runtime.executor);
  const std::shared_ptr<Semaphore> sort_permits_ = std::make_shared<Semaphore>(*runtime.executor, kMaxSorts);
  const std::shared_ptr<Semaphore> hash_permit_ = std::make_shared<Semaphore>(*runtime.executor, 1);
  const std::shared_ptr<Semaphore> usage_permit_ = std::make_shared<Semaphore>(*runtime.executor, 1);
};

}  // namespace quorate::mvcc
