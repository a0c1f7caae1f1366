// The changes to a range of keys, in the order of their revisions.
//
// There are two ways to find them. A scan of history costs every record since the start, in the range or not.
// A walk of the index costs every key of the range, changed or not. Which is cheaper shows only afterwards,
// so a wide range tries both: whatever the scan wastes, the walk may spend, and the first to finish wins.
#include <algorithm>

#include "base/buggify.h"
#include "mvcc/read/read_op.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {
namespace {

constexpr uint64_t kNarrowKeys = 256;      // a range of at most this many is walked at once
constexpr uint64_t kKeysPerSlice = 8192;   // of a walk
constexpr uint64_t kKeysPerRecord = 16;    // can be walked in the time that scanning a record or a KiB takes
constexpr uint64_t kRecordsPerLookup = 4;  // can be scanned in the time that reading a single one takes
constexpr uint64_t kChangeOverhead = 512;  // counted beside a change's records, which bounds their number
constexpr uint64_t kMinScanBytes = 256u << 10;
constexpr uint64_t kMinWideBacklog = 16u << 10;
constexpr size_t kMinDenseChanges = 128;  // fewer are never worth a scan

Revision successor(Revision revision) { return {revision.main, revision.sub + 1}; }

struct Backlog {
  uint64_t changes = 0, bytes = 0;
};

// None: the range is not narrow.
std::optional<Backlog> narrow_backlog(const KeyIndex& index, const ChangeQuery& query) {
  constexpr uint64_t kSamples = 4;  // of a key's versions, which give the size of the others
  Backlog backlog;
  uint64_t keys = 0;
  index.scan(query.interval, [&](const KeyEntry& entry) {
    if (++keys > kNarrowKeys) return false;
    const uint32_t first = entry.lower_bound(query.from);
    const uint64_t count = entry.versions() - first;
    if (count == 0) return true;
    const uint64_t samples = std::min(count, kSamples);
    uint64_t bytes = 0;
    for (uint32_t i = first; i < first + samples; ++i) {
      bytes += kChangeOverhead + entry.nth(i).record_size;
      if (query.with_previous && i != 0) bytes += entry.nth(i - 1).record_size;
    }
    backlog.changes += count;
    backlog.bytes += bytes * count / samples;
    return true;
  });
  return keys > kNarrowKeys ? std::nullopt : std::optional(backlog);
}

}  // namespace

class ChangesOp final : public ReadOp {
 public:
  ChangesOp(ReadContext* store, const ChangeQuery& query, UniqueFunction<void(const Changes&)> done)
      : ReadOp(store),
        begin_(query.interval.begin()),
        end_(query.interval.is_unbounded() ? std::string_view("\0", 1) : query.interval.end()),
        query_(query),
        compacted_(store->state.compacted),
        current_(store->state.revision),
        done_(std::move(done)),
        next_(query.from),
        walk_from_(begin_),
        heads_end_{current_ + 1, 0} {
    query_.interval = api::Interval::of(begin_, end_);
    pin_ = store->pins.pin(std::max(query.from.main - 1, compacted_));
  }

  void start() {
    const std::optional<Backlog> backlog = narrow_backlog(store_.index, query_);
    const auto revisions = static_cast<uint64_t>(current_ + 1 - next_.main);
    const bool is_dense =
        backlog && backlog->changes > kMinDenseChanges && backlog->changes * kRecordsPerLookup > revisions;
    if (!backlog || is_dense || buggify("mvcc: a narrow range is scanned", 500'000)) return scan();
    walk(kNarrowKeys);
  }

 private:
  struct Selected {
    KeyVersion version;
    plugin::Buffer record;  // empty: still to be read
    std::optional<KeyVersion> previous;
  };
  // A key's first version that is not selected yet. The pin keeps the entry.
  struct Head {
    Revision revision;
    const KeyEntry* entry;
  };

  uint64_t max_changes() const { return query_.max_bytes / kChangeOverhead + 1; }
  bool is_full() const { return bytes_ >= query_.max_bytes; }

  void scan() {
    constexpr uint64_t kRecords = 512;
    const uint64_t left = (query_.max_bytes - bytes_) / (query_.with_previous ? 2 : 1) + 1;
    const uint64_t bytes =
        std::min(left, std::max(kMinScanBytes, kRecords * store_.compaction.mean_record_size()));
    store_.history(next_, buggify("mvcc: a scan of one record", 500'000) ? 1 : bytes, false,
                   [self = shared_from_this(), this](Store::History history) { on_scanned(history); });
  }

  void on_scanned(Store::History& history) {
    if (history.error != ReadError::kNone) return resolved(history.error, std::move(history.text));
    uint64_t wasted = 0, saved = 0;
    for (Event& event : history.events) {
      if (event.revision.main > current_) break;
      if (!query_.interval.contains(event.key)) {
        wasted += 1 + event.record.size() / 1024;
        continue;
      }
      if (is_full()) return finish_before(event.revision);
      saved += kRecordsPerLookup;
      const KeyEntry* entry = query_.with_previous ? store_.index.find(event.key) : nullptr;
      const auto size = static_cast<uint32_t>(event.record.size());
      select(entry, {.mod = event.revision, .record_size = size, .tombstone = event.is_delete},
             std::move(event.record));
    }
    next_ = std::min(history.next, Revision{current_ + 1, 0});
    if (next_.main > current_ || bytes_ > query_.max_bytes / 2) return finish_before(next_);
    later([this, keys = (wasted - std::min(wasted, saved)) * kKeysPerRecord] { walk(keys); });
  }

  // Collects the heads of so many more keys.
  void walk(uint64_t keys) {
    Walk slice{.left = std::min(keys, kKeysPerSlice)};
    keys -= slice.left;
    store_.index.scan(query_.interval.rest(walk_from_), [&](const KeyEntry& entry) {
      if (!slice.step(entry.key())) return false;
      if (const auto head = head_of(entry, next_)) heads_.push_back(*head);
      if (heads_.size() > 2 * max_changes()) drop_latest_heads();
      return true;
    });
    if (!slice.rest) return merge();
    walk_from_ = std::move(*slice.rest);
    if (keys == 0) return scan();
    later([this, keys] { walk(keys); });
  }

  std::optional<Head> head_of(const KeyEntry& entry, Revision from) const {
    uint32_t i = entry.lower_bound(from);
    // A compaction may yet remove what was superseded within the compacted revision.
    while (i + 1 < entry.versions() && entry.nth(i + 1).mod.main <= compacted_) ++i;
    if (i == entry.versions() || entry.nth(i).mod >= heads_end_) return std::nullopt;
    return Head{entry.nth(i).mod, &entry};
  }

  void drop_latest_heads() {
    const auto first_dropped = heads_.begin() + static_cast<ptrdiff_t>(max_changes());
    std::nth_element(heads_.begin(), first_dropped, heads_.end(),
                     [](const Head& a, const Head& b) { return a.revision < b.revision; });
    heads_end_ = first_dropped->revision;
    heads_.erase(first_dropped, heads_.end());
  }

  // Merges the version chains. The scan may have passed some heads since they were found.
  void merge() {
    const auto is_later = [](const Head& a, const Head& b) { return a.revision > b.revision; };
    std::make_heap(heads_.begin(), heads_.end(), is_later);
    while (!heads_.empty()) {
      std::pop_heap(heads_.begin(), heads_.end(), is_later);
      const auto [revision, entry] = heads_.back();
      heads_.pop_back();
      if (revision >= next_) {
        if (is_full()) return finish_before(revision);
        const KeyVersion version = entry->nth(entry->lower_bound(revision));
        select(entry, version,
               version.tombstone ? encode({entry->key(), {}, 0, revision.main, 0, 0}) : plugin::Buffer());
      }
      if (const auto head = head_of(*entry, std::max(next_, successor(revision)))) {
        heads_.push_back(*head);
        std::push_heap(heads_.begin(), heads_.end(), is_later);
      }
    }
    finish_before(std::max(next_, heads_end_));
  }

  void select(const KeyEntry* entry, const KeyVersion& version, plugin::Buffer record) {
    bytes_ += kChangeOverhead;
    if (!(version.tombstone ? query_.deletes : query_.puts)) return;
    std::optional<KeyVersion> previous;
    if (query_.with_previous && entry != nullptr && version.mod.main > compacted_)
      previous = replaced_by(*entry, version.mod, version.tombstone);
    bytes_ += version.record_size + (previous ? previous->record_size : 0);
    selected_.push_back({version, std::move(record), previous});
  }

  void finish_before(Revision next) {
    next_ = next;
    for (const Selected& change : selected_) {
      if (change.record.empty()) items_.push_back({nullptr, change.version});
      if (change.previous) items_.push_back({nullptr, *change.previous});
    }
    resolve();
  }

  void resolved(ReadError error, std::string text) override {
    pin_.release();
    if (error != ReadError::kNone) return done_({error, std::move(text), {}, query_.from, current_});
    std::vector<Change> changes;
    changes.reserve(selected_.size());
    auto read = records_.begin();
    for (const Selected& change : selected_) {
      const Record record = change.record.empty() ? *read++ : change.record.view();
      changes.push_back(
          {change.version.mod, change.version.tombstone, record, change.previous ? *read++ : Record()});
    }
    done_({error, {}, changes, next_, current_});
  }

  const std::string begin_, end_;
  ChangeQuery query_;
  const int64_t compacted_, current_;  // at the start
  UniqueFunction<void(const Changes&)> done_;
  std::vector<Selected> selected_;
  uint64_t bytes_ = 0;
  Revision next_;  // every change before it is selected
  std::string walk_from_;
  std::vector<Head> heads_;
  Revision heads_end_;  // heads_ lacks the keys that first changed from here on
};

void StoreImpl::changes(const ChangeQuery& query, UniqueFunction<void(const Changes&)> done) {
  const bool is_compacted = query.from.main < parts_.state.compacted || query.from.main <= 0;
  if (is_compacted || query.from.main > parts_.state.revision)
    return done({is_compacted ? ReadError::kCompacted : ReadError::kNone, {}, {}, query.from, revision()});
  std::make_shared<ChangesOp>(&parts_.reads, query, std::move(done))->start();
}

uint64_t StoreImpl::estimate_changes(const ChangeQuery& query) const {
  if (query.from.main > parts_.state.revision) return 0;
  if (const std::optional<Backlog> backlog = narrow_backlog(parts_.index, query)) return backlog->bytes;
  const auto revisions = static_cast<uint64_t>(parts_.state.revision + 1 - query.from.main);
  const uint64_t each =
      kChangeOverhead + parts_.compaction.mean_record_size() * (query.with_previous ? 2 : 1);
  return std::max(kMinWideBacklog, revisions * each);
}

}  // namespace quorate::mvcc
