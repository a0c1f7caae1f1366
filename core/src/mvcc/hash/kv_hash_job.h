// Computes HashKV. It collects the kept revisions on the loop, and then reads the records on a worker, or on
// several if the store is large and healthy.
//
// Records that a full or reopened engine lacks come from the unsynced batches. If those have been released
// meanwhile, the job starts over with a new scan, and keeps its pin and its permit.
//
// [loop] Private to mvcc.
#pragma once

#include <optional>

#include "mvcc/hash/hash_job.h"

namespace quorate::mvcc {

class KvHashJob final : public HashJob {
 public:
  // `bump` is as in Store::hash_kv_bumped().
  KvHashJob(ReadContext& store, EngineWriter& writer, Caller caller, int64_t bump)
      : HashJob(store, writer, std::move(caller)), bump_(bump) {}

 private:
  void hash_engine(bool has_all_writes) override;
  void on_scanned() override;

  void hash_on_threads();
  void scan_records();

  const int64_t bump_;
  // These two pass into the scan when it begins.
  std::optional<uint64_t> batch_at_full_start_;
  KeptRevisions kept_;
  std::optional<RecordScan> scan_;
};

}  // namespace quorate::mvcc
