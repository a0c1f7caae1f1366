#include "mvcc/apply.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/owned_buffer.h"

namespace quorate::mvcc {
namespace {

constexpr size_t kMostLookedAt = 256;         // keys, by a range within an entry that may be postponed
constexpr uint64_t kSharedEventBytes = 2048;  // a smaller record is cheaper to copy

enum Effect : uint32_t { kPut = 1, kDelete = 2, kMeta = 3, kCompaction = 4, kEnd = 5 };

// A multiply-and-fold hash over little-endian words: not against adversaries, but against members that
// disagree.
uint64_t fold(uint64_t a, uint64_t b) {
  auto product = static_cast<unsigned __int128>(a ^ 0x9e3779b97f4a7c15) * (b ^ 0xd1b54a32d192ed03);
  return static_cast<uint64_t>(product) ^ static_cast<uint64_t>(product >> 64);
}

uint64_t fold_bytes(uint64_t hash, std::string_view bytes) {
  hash = fold(hash, bytes.size());
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
    uint64_t word;
    std::memcpy(&word, bytes.data(), 8);
    hash = fold(hash, word);
  }
  uint64_t word = 0;
  if (!bytes.empty()) std::memcpy(&word, bytes.data(), bytes.size());
  return fold(hash, word);
}

}  // namespace

void ApplyImpl::chain(uint32_t kind, std::string_view a, std::string_view b) {
  hash_ = fold_bytes(fold_bytes(fold(hash_, kind), a), b);
}

void ApplyImpl::run(const std::function<void(Apply&)>& body) {
  QUORATE_ASSERT(!running_, "one apply at a time");
  running_ = true;
  if (!in_parts_) {
    hash_ = store_.state.state_hash;
    published_ = store_.state.revision;
  }
  body(*this);
  running_ = false;
}

void ApplyImpl::forget_events() {
  // What one large entry needed is not kept for ever.
  constexpr size_t kUsual = 4096;
  events_.clear();
  if (events_.capacity() > kUsual) events_.shrink_to_fit();
}

std::span<const Event> ApplyImpl::apply(Index index, Term term, const std::function<void(Apply&)>& body) {
  QUORATE_ASSERT(index > store_.state.applied, "entries are applied in order, each once");
  forget_events();
  store_.maintain_cache();
  run(body);
  end(index, term);
  in_parts_ = false;
  return events_;
}

std::span<const Event> ApplyImpl::apply_part(const std::function<void(Apply&)>& body) {
  in_parts_ ? store_.writer.split() : store_.writer.hold();
  forget_events();
  store_.maintain_cache();
  is_part_ = true;
  run(body);
  in_parts_ = true;
  return events_;
}

void ApplyImpl::check_writable() const { QUORATE_ASSERT(running_, "only an apply changes anything"); }

void ApplyImpl::end(Index index, Term term) {
  if (std::exchange(is_part_, false)) {
    for (const auto& [key, value] : std::exchange(held_meta_, {})) write_meta(key, value);
  }
  State& state = store_.state;
  if (std::exchange(next_sub_, 0) != 0) ++state.revision;
  state.applied = index;
  state.applied_term = term;
  uint64_t position[2] = {index.value, term.value};
  chain(kEnd, {reinterpret_cast<const char*>(position), sizeof position});
  state.state_hash = hash_;
  store_.writer.end_entry(state);
}

std::optional<KeyVersion> ApplyImpl::get(std::string_view key) const {
  return store_.reads.get_at(revision(), key);
}

void ApplyImpl::scan(const api::Interval& interval,
                     const std::function<bool(std::string_view, const KeyVersion&)>& visit,
                     Walk* walk) const {
  store_.reads.scan_at(revision(), interval, visit, walk);
}

int64_t ApplyImpl::count(const api::Interval& interval) const {
  return store_.index.count(interval, revision());
}

plugin::ByteView ApplyImpl::write(const KeyValueView& kv, KeyVersion* v) {
  const size_t size = encoded_size(kv);
  WriteBatch& batch = store_.writer.batch();
  RecordCache::Room room;
  if (!v->tombstone) room = store_.cache.make_room(size + kChecksumSize);
  if (room.bytes != nullptr)
    batch.add_record(v->mod, size, room.bytes, std::move(room.slab));
  else
    room.bytes = batch.add_record(v->mod, v->tombstone, size);
  encode(kv, room.bytes);
  batch.seal_record();
  const plugin::ByteView record(room.bytes, size);
  v->record_size = static_cast<uint32_t>(size);
  v->ref = room.ref != 0 || v->tombstone ? room.ref : store_.cache.add(record);
  return record;
}

std::optional<KeyVersion> ApplyImpl::put(std::string_view key, std::string_view value, int64_t lease) {
  check_writable();
  std::optional<KeyVersion> previous;
  KeyVersion v;
  plugin::ByteView record;
  KeyEntry* entry = store_.index.put_after(key, [&](const KeyEntry* found) {
    if (found != nullptr && found->live()) previous = found->newest();
    v.mod = next_revision();
    v.create_main = previous ? previous->create_main : v.mod.main;
    v.version = previous ? previous->version + 1 : 1;
    v.lease = lease;
    record = write({key, value, v.create_main, v.mod.main, v.version, lease}, &v);
    return v;
  });
  chain(kPut, as_text(record));
  store_.cache_sweep.on_written(record.size);
  ++store_.writer.metrics().puts;
  store_.writer.metrics().put_bytes += key.size() + value.size();
  if (previous) store_.compaction.superseded(entry, v.mod.main);
  store_.compaction.added(logical_record_size(v));
  if (store_.prefix_counters.prefixes())
    store_.prefix_counters.on_added(key, v, previous ? &*previous : nullptr);
  if (!collect_events_) return previous;

  Event event;
  event.revision = v.mod;
  if (record.size >= kSharedEventBytes && store_.cache.find(v.ref) == record.data)
    event.record = buffer_owned_by(store_.cache.share_slab(v.ref), record);
  else
    event.record = plugin::Buffer::copy_of(record);
  event.key = key_of(event.record.view());
  event.previous = previous;
  events_.push_back(std::move(event));
  return previous;
}

int64_t ApplyImpl::remove(const api::Interval& interval,
                          const std::function<void(std::string_view, const KeyVersion&)>& deleted,
                          Walk* walk) {
  check_writable();
  std::vector<KeyEntry*> doomed;
  store_.index.scan_since(interval, INT64_MAX, [&](KeyEntry& entry) {
    if (walk != nullptr && !walk->step(entry.key())) return false;
    if (entry.live()) doomed.push_back(&entry);
    return true;
  });
  for (KeyEntry* entry : doomed) {
    KeyVersion had = entry->newest();
    bury(entry);
    if (deleted) deleted(entry->key(), had);
  }
  return static_cast<int64_t>(doomed.size());
}

void ApplyImpl::bury(KeyEntry* entry) {
  KeyVersion previous = entry->newest();
  KeyVersion v;
  v.mod = next_revision();
  v.tombstone = true;
  plugin::ByteView record = write({entry->key(), {}, 0, 0, 0, 0}, &v);
  chain(kDelete, as_text(record));
  ++store_.writer.metrics().deletes;
  store_.index.bury(entry, v);
  store_.compaction.superseded(entry, v.mod.main);
  store_.compaction.buried(entry, v.mod.main + 1);
  store_.compaction.added(logical_record_size(v));
  if (store_.prefix_counters.prefixes()) store_.prefix_counters.on_added(entry->key(), v, &previous);
  if (!collect_events_) return;

  Event event;
  event.is_delete = true;
  event.revision = v.mod;
  event.record = encode({entry->key(), {}, 0, v.mod.main, 0, 0});
  event.key = key_of(event.record.view());
  // Of a key that this entry has changed already, watchers see what was there before the entry, as with etcd.
  if (previous.mod.main != v.mod.main || entry->at(published_, &previous)) event.previous = previous;
  events_.push_back(std::move(event));
}

void ApplyImpl::set_meta(std::string_view key, std::string_view value) {
  check_writable();
  chain(kMeta, key, value);
  if (is_part_)
    held_meta_.emplace_back(key, value);
  else
    write_meta(key, value);
}

void ApplyImpl::write_meta(std::string_view key, std::string_view value) {
  meta_key_.assign(1, kNodeMetaPrefix).append(key);
  if (value.empty()) {
    store_.writer.batch().remove_meta(meta_key_);
    return;
  }
  meta_value_.assign(value).resize(value.size() + kChecksumSize);
  uint32_t checksum = record_checksum(as_bytes(meta_key_), as_bytes(value));
  store_checksum(checksum, reinterpret_cast<uint8_t*>(meta_value_.data()) + value.size());
  store_.writer.batch().put_meta(meta_key_, meta_value_);
}

void ApplyImpl::skip_revisions(int64_t count) {
  check_writable();
  QUORATE_ASSERT(next_sub_ == 0 && count > 0, "only an entry without events skips revisions");
  store_.state.revision = published_ += count;
}

Apply::Found ApplyImpl::range(const RangeQuery& query) const {
  ++store_.writer.metrics().ranges;
  Found out;
  int64_t at = query.revision <= 0 ? revision() : query.revision;
  if (at > revision()) out.error = ReadError::kFuture;
  // What a view shows stays, whatever is compacted later.
  if (at < std::min(store_.state.compacted, revision())) out.error = ReadError::kCompacted;
  if (out.error != ReadError::kNone) return out;
  if (query.count_only) {
    out.count = store_.index.count(query.interval, at);
    return out;
  }
  RangePlan plan(query);
  std::vector<FoundKey> found;
  bool cut = false;
  size_t seen = 0;
  store_.index.scan_since(query.interval, at, [&](KeyEntry& entry) {
    KeyVersion version;
    out.postponed = query.max_bytes != 0 && ++seen > kMostLookedAt;
    if (out.postponed) return false;
    if (!entry.at(at, &version)) return true;
    cut = plan.scan_limit != 0 && found.size() == plan.scan_limit;
    if (!cut) found.push_back({&entry, version});
    return !cut;
  });
  if (out.postponed) return out;
  out.count = cut ? store_.index.count(query.interval, at) : static_cast<int64_t>(found.size());
  apply_filters(query, &found);
  sort_by_index(query, &found);
  size_t size = found.size();
  if (query.target != SortTarget::kValue) out.more = cut_to_limit(query, &size);
  uint64_t bytes = 0;
  for (size_t i = 0; i < size; ++i) bytes += found[i].version.record_size;
  out.postponed = query.max_bytes != 0 && bytes > query.max_bytes;
  if (out.postponed) return out;
  out.items.reserve(size);
  for (size_t i = 0; i < size; ++i)
    out.items.push_back({std::string(found[i].entry->key()), found[i].version});
  return out;
}

void ApplyImpl::compact(int64_t revision) {
  check_writable();
  QUORATE_ASSERT(revision > store_.state.compacted && revision <= this->revision(),
                 "the caller checks the revision");
  store_.state.compacted = revision;
  chain(kCompaction, {reinterpret_cast<const char*>(&revision), sizeof revision});
  store_.compaction.begin();
}

}  // namespace quorate::mvcc
