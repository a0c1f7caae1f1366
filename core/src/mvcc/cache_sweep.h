// Keeps the current version of each key in the record cache, whether or not anybody reads it.
//
// The cache evicts in the order of writing, and its slabs do not say which records they hold. So the sweep
// goes round the index, a slice at a time, and renews the current records that are about to be evicted.
// Superseded records stay where they are, for late watchers and for reads at an earlier revision.
//
// Writes pay for the sweep, and each pays a bounded amount. A sweep that falls behind loses no data: the
// records that it misses are read from the engine.
//
// [loop] Private to mvcc.
#pragma once

#include <cstdint>
#include <string>

#include "mvcc/index/key_index.h"
#include "mvcc/record_cache.h"

namespace quorate::mvcc {

class CacheSweep {
 public:
  // Both must outlive the sweep.
  CacheSweep(KeyIndex& index, RecordCache& cache) : index_(index), cache_(cache) {}

  // The smallest budget with which the cache is swept. With less room, each write would cause many copies.
  uint64_t needed_bytes() const { return index_.live_record_bytes() * 3 / 2 + cache_.unusable_bytes(); }
  // Call it for each record that a write adds.
  void on_written(uint64_t record_bytes) { credit_ += kCreditPerRecord + kCreditPerByte * record_bytes; }
  // Does the work that is due. It ends views of the cache, as RecordCache::add() does.
  void advance();

 private:
  // Work is counted in bytes copied.
  static constexpr uint64_t kCreditPerRecord = 64u << 10, kCreditPerByte = 16;

  // Returns the number of entries that it has looked at, which is at most `entries`.
  uint64_t sweep(uint64_t entries);
  void renew(KeyEntry& entry);

  KeyIndex& index_;
  RecordCache& cache_;
  std::string next_key_;
  uint64_t swept_bytes_ = 0;  // the value of RecordCache::added_bytes() that the sweep has kept up with
  uint64_t credit_ = 0;
};

}  // namespace quorate::mvcc
