// Ranges and fetches.
#include <algorithm>

#include "mvcc/read/range_cursor.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {

class FetchOp final : public ReadOp {
 public:
  FetchOp(ReadContext* store, const std::vector<KeyVersion>& versions,
          UniqueFunction<void(const Store::Fetched&)> done, int64_t live_at, bool is_urgent)
      : ReadOp(store), done_(std::move(done)) {
    absent_is_ok_ = true;
    is_urgent_ = is_urgent;
    int64_t oldest = INT64_MAX;
    items_.reserve(versions.size());
    for (const KeyVersion& v : versions) {
      items_.push_back({nullptr, v});
      oldest = std::min(oldest, v.mod.main);
    }
    pin_ = store->pins.pin(std::max(oldest, live_at));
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

void ReadContext::fetch(const std::vector<KeyVersion>& versions, UniqueFunction<void(const Fetched&)> done,
                        int64_t live_at, bool is_urgent) {
  std::make_shared<FetchOp>(this, versions, std::move(done), live_at, is_urgent)->start();
}

bool StoreImpl::hot(const KeyVersion& version, Record* record) {
  FoundKey item{nullptr, version};
  const uint8_t* data = parts_.reads.find_in_memory(item);
  if (data == nullptr) return false;
  *record = {data, version.record_size};
  if (!parts_.cache.aging(version.ref)) return true;
  item.entry = parts_.index.find(key_of(*record));
  RecordCache::Pin while_copied(parts_.cache);
  parts_.reads.remember(item, *record);
  if (const uint8_t* moved = parts_.cache.find(item.version.ref)) record->data = moved;
  return true;
}

std::shared_ptr<RangeCursor> StoreImpl::cursor(const RangeQuery& query) {
  return Cursor::make(parts_.reads, query);
}

void StoreImpl::range(const RangeQuery& query, RangeDone done, UniqueFunction<bool()> wanted) {
  ++parts_.options.metrics->ranges;
  // One key whose record is in memory: by far the most frequent read takes no detour.
  if (query.interval.is_point() && !query.keys_only && query.before.main == 0 && !RangePlan(query).filtered) {
    RangeResult result;
    int64_t revision = query.revision;
    result.error = parts_.reads.check_revision(&revision);
    result.current_revision = parts_.state.revision;
    result.read_revision = revision;
    if (result.error != ReadError::kNone) return done(result);
    FoundKey item{parts_.index.find(query.interval.begin()), {}};
    if (item.entry == nullptr || !item.entry->at(revision, &item.version)) return done(result);
    result.count = 1;
    if (query.count_only) return done(result);
    RecordCache::Pin keep_view(parts_.cache);
    const uint8_t* data = nullptr;
    if (query.max_bytes == 0 || item.version.record_size < query.max_bytes)
      data = parts_.reads.find_in_memory(item);
    if (data != nullptr) {
      Record record{data, item.version.record_size};
      result.records = {&record, 1};
      return done(result);
    }
  }
  const std::shared_ptr<Cursor> cursor = Cursor::make(parts_.reads, query);
  cursor->while_wanted(std::move(wanted));
  // The cursor keeps itself alive while it works: what it calls must not.
  cursor->measure([cursor = cursor.get(), most = query.max_bytes,
                   done = std::move(done)](const RangeTotals& totals) mutable {
    RangeResult result;
    static_cast<RangeTotals&>(result) = totals;
    if (totals.records == 0) return done(result);
    // What takes several turns of the loop is not in memory as a whole meanwhile: thousands may be asked for.
    if (most != 0 && (totals.bytes > most || totals.records > static_cast<int64_t>(Cursor::kAhead))) {
      result.cursor = cursor->hand_over();
      return done(result);
    }
    cursor->next(UINT64_MAX, [result = std::move(result), done = std::move(done)](const Fetched& f) mutable {
      result.error = f.error;
      result.text = f.text;
      result.records = f.records;
      if (f.error != ReadError::kNone) {
        result.count = 0;
        result.more = false;
      }
      done(result);
    });
  });
}

}  // namespace quorate::mvcc
