#include "mvcc/read/read_context.h"

#include "base/buggify.h"

namespace quorate::mvcc {

void ReadContext::end_callbacks() {
  scope_.close();
  urgent_.end_callbacks();
  bulk_.end_callbacks();
  scans_.end_callbacks();
  slices_->forget();
  sort_permits_->drop_waiters();
  hash_permit_->drop_waiters();
  usage_permit_->drop_waiters();
}

ReadError ReadContext::check_revision(int64_t* revision) const {
  if (*revision <= 0) *revision = state.revision;
  if (*revision > state.revision) return ReadError::kFuture;
  if (*revision < state.compacted) return ReadError::kCompacted;
  return ReadError::kNone;
}

std::optional<KeyVersion> ReadContext::get_at(int64_t revision, std::string_view key) const {
  const KeyEntry* entry = index.find(key);
  std::optional<KeyVersion> version(std::in_place);
  if (entry == nullptr || !entry->at(revision, &*version)) version.reset();
  return version;
}

void ReadContext::scan_at(int64_t revision, const api::Interval& interval,
                          const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                          Walk* walk) const {
  index.scan_since(interval, revision, [&](const KeyEntry& entry) {
    if (walk != nullptr && !walk->step(entry.key())) return false;
    KeyVersion version;
    return !entry.at(revision, &version) || visit(entry.key(), version);
  });
}

const uint8_t* ReadContext::find_in_memory(FoundKey& item) {
  const KeyVersion& v = item.version;
  const uint8_t* data = buggify("mvcc: a cold read", 300'000) ? nullptr : cache.find(v.ref);
  if (data != nullptr) {
    ++options.metrics->cache_hits;
    if (item.entry == nullptr || !cache.aging(v.ref)) return data;
    RecordCache::Pin while_copied(cache);
    remember(item, {data, v.record_size});
    const uint8_t* moved = cache.find(item.version.ref);
    return moved != nullptr ? moved : data;
  }
  plugin::ByteView record;
  const bool is_kept = unsynced.find(v.mod, &record);
  ++(is_kept ? options.metrics->cache_hits : options.metrics->cache_misses);
  return is_kept ? record.data : nullptr;
}

void ReadContext::remember(FoundKey& item, plugin::ByteView record) {
  KeyEntry* entry = item.entry;
  if (entry == nullptr || Revision{entry->main, entry->sub} != item.version.mod) return;
  if (!item.may_evict && !cache.has_free_room(record.size)) return;
  CacheRef ref = cache.renew(entry->ref, record);
  if (ref != 0) item.version.ref = entry->ref = ref;
}

Fetched ReadContext::failed_read(Revision revision, const plugin::Status& status) {
  const bool absent = status.code() == plugin::Code::kNotFound;
  if (!absent && status.code() != plugin::Code::kCorruption) return {ReadError::kEngine, status.text()};
  const std::string what =
      absent ? "the engine has no record of " + describe(revision) : std::string(status.text());
  engine.report_damage(what);
  return {ReadError::kCorrupt, what};
}

}  // namespace quorate::mvcc
