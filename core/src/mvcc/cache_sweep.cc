#include "mvcc/cache_sweep.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "mvcc/records.h"

namespace quorate::mvcc {
namespace {

constexpr uint64_t kVisitCost = 512;
constexpr uint64_t kMaxSweepCredit = 8u << 20;  // so that one slice takes a few milliseconds at most
constexpr uint64_t kMinSweepSlice = 256;        // entries; each slice begins with a search of the index

}  // namespace

void CacheSweep::advance() {
  const bool is_swept = needed_bytes() <= cache_.budget();
  cache_.set_swept(is_swept);
  const uint64_t added = cache_.added_bytes(), keys = index_.live();
  if (!is_swept || !cache_.is_full() || keys == 0) {
    swept_bytes_ = added;
    credit_ = 0;
    return;
  }
  // Two rounds pass while a record is aging. One would leave no slack for the sweep's own copies.
  const uint64_t round_bytes = std::max<uint64_t>(cache_.aging_bytes() / 2, 1);
  const uint64_t bytes_per_key = std::max<uint64_t>(round_bytes / keys, 1);
  swept_bytes_ = std::max(swept_bytes_, added - std::min(added, round_bytes));
  const uint64_t due = (added - swept_bytes_) / bytes_per_key;
  if (due < std::min(kMinSweepSlice, keys / 16 + 1) && !buggify("mvcc: a short slice of the sweep")) return;
  credit_ = std::min(credit_, kMaxSweepCredit);
  swept_bytes_ += sweep(due) * bytes_per_key;
  QUORATE_ASSERT(swept_bytes_ <= added, "the sweep does no more than is due");
}

uint64_t CacheSweep::sweep(uint64_t entries) {
  uint64_t visited = 0;
  std::string_view stopped_at;  // stays empty at the end of the index, where the next round begins
  index_.scan_since(api::Interval::from(next_key_), INT64_MAX, [&](KeyEntry& entry) {
    if (visited == entries || credit_ < kVisitCost) {
      stopped_at = entry.key();
      return false;
    }
    credit_ -= kVisitCost;
    if (!entry.live()) return true;
    ++visited;
    if (cache_.aging(entry.ref)) renew(entry);
    return true;
  });
  next_key_ = stopped_at;
  return visited;
}

void CacheSweep::renew(KeyEntry& entry) {
  const uint8_t* const bytes = cache_.find(entry.ref);
  if (bytes == nullptr) return;
  const RecordCache::Pin while_copied(cache_);
  const plugin::ByteView record(bytes, entry.record_size);
  QUORATE_ASSERT(key_of(record) == entry.key(), "an entry points to a record of its key");
  if (const CacheRef ref = cache_.renew(entry.ref, record); ref != 0) entry.ref = ref;
  credit_ -= std::min<uint64_t>(credit_, record.size);
}

}  // namespace quorate::mvcc
