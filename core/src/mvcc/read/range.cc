// What reads have in common, and fetches.
#include <algorithm>

#include "base/buggify.h"
#include "base/mutant.h"
#include "mvcc/read/read_op.h"

namespace quorate::mvcc {
void apply_filters(const RangeQuery& q, std::vector<FoundKey>* found) {
  if (!RangePlan(q).filtered) return;
  std::erase_if(*found, [&](const FoundKey& item) { return !passes_filters(q, item.version); });
}

void sort_by_index(const RangeQuery& q, std::vector<FoundKey>* found) {
  const bool descend = q.order == SortOrder::kDescend;
  if (q.target == SortTarget::kValue) return;
  if (q.target == SortTarget::kKey) {
    if (descend) std::reverse(found->begin(), found->end());
    return;
  }
  std::stable_sort(found->begin(), found->end(), [&](const FoundKey& a, const FoundKey& b) {
    const int64_t x = sort_key(q.target, a.version), y = sort_key(q.target, b.version);
    return descend ? y < x : x < y;
  });
}

bool cut_to_limit(const RangeQuery& q, size_t* size) {
  if (q.limit <= 0 || *size <= static_cast<uint64_t>(q.limit)) return false;
  *size = static_cast<size_t>(q.limit);
  return true;
}

ReadError StoreImpl::check_revision(int64_t* revision) const {
  if (*revision <= 0) *revision = state_.revision;
  if (*revision > state_.revision) return ReadError::kFuture;
  if (*revision < state_.compacted && !QUORATE_MUTANT(37)) return ReadError::kCompacted;
  return ReadError::kNone;
}

const uint8_t* StoreImpl::find_in_memory(FoundKey& item) {
  const KeyVersion& v = item.version;
  const uint8_t* data = buggify("mvcc: a cold read", 300'000) ? nullptr : cache_.find(v.ref);
  if (data != nullptr) {
    ++writer_.metrics().cache_hits;
    if (item.entry == nullptr || !cache_.aging(v.ref)) return data;
    RecordCache::Pin while_copied(cache_);
    remember(item, {data, v.record_size});
    const uint8_t* moved = cache_.find(item.version.ref);
    return moved != nullptr ? moved : data;
  }
  plugin::ByteView record;
  const bool is_kept = writer_.find(v.mod, &record);
  ++(is_kept ? writer_.metrics().cache_hits : writer_.metrics().cache_misses);
  return is_kept ? record.data : nullptr;
}

void StoreImpl::remember(FoundKey& item, plugin::ByteView record) {
  KeyEntry* entry = item.entry;
  if (entry == nullptr || Revision{entry->main, entry->sub} != item.version.mod) return;
  cache_.discard(entry->ref, record.size + kChecksumSize);
  CacheRef ref = cache_.add(record);
  if (ref != 0) item.version.ref = entry->ref = ref;
}

Fetched StoreImpl::failed_read(Revision revision, const plugin::Status& status) {
  const bool absent = status.code() == plugin::Code::kNotFound;
  if (!absent && status.code() != plugin::Code::kCorruption) return {ReadError::kEngine, status.text()};
  const std::string what =
      absent ? "the engine has no record of " + describe(revision) : std::string(status.text());
  writer_.report_damage(what);
  return {ReadError::kCorrupt, what};
}

bool StoreImpl::hot(const KeyVersion& version, Record* record) {
  FoundKey item{nullptr, version};
  const uint8_t* data = find_in_memory(item);
  if (data == nullptr) return false;
  *record = {data, version.record_size};
  if (!cache_.aging(version.ref)) return true;
  item.entry = index_.find(key_of(*record));
  RecordCache::Pin while_copied(cache_);
  remember(item, *record);
  if (const uint8_t* moved = cache_.find(item.version.ref)) record->data = moved;
  return true;
}

// ---- Fetch
// ----------------------------------------------------------------------------------------------------

class FetchOp final : public ReadOp {
 public:
  FetchOp(StoreImpl* store, const std::vector<KeyVersion>& versions,
          UniqueFunction<void(const Store::Fetched&)> done, int64_t live_at)
      : ReadOp(store), done_(std::move(done)) {
    absent_is_ok_ = true;
    int64_t oldest = INT64_MAX;
    items_.reserve(versions.size());
    for (const KeyVersion& v : versions) {
      items_.push_back({nullptr, v});
      oldest = std::min(oldest, v.mod.main);
    }
    pin_ = store->pin_reads(std::max(oldest, live_at));
  }
  void start() { resolve(); }

 private:
  void resolved(ReadError error, std::string text) override {
    Store::Fetched result;
    result.error = error;
    result.text = std::move(text);
    if (error == ReadError::kNone) result.records = records_;
    pin_.release();
    done_(result);
  }
  UniqueFunction<void(const Store::Fetched&)> done_;
};

void StoreImpl::fetch(std::vector<KeyVersion> versions, UniqueFunction<void(const Fetched&)> done,
                      int64_t live_at) {
  std::make_shared<FetchOp>(this, versions, std::move(done), live_at)->start();
}

}  // namespace quorate::mvcc
