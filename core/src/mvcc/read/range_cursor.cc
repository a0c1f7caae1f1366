#include "mvcc/read/range_cursor.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "mvcc/read/key_cursor.h"
#include "mvcc/read/part_builder.h"
#include "mvcc/read/sorted_cursor.h"
#include "wire/primitive.h"

namespace quorate::mvcc {
namespace {

constexpr uint64_t kCountSlice = 2000;  // leaves of one turn

constexpr uint64_t kLongRangeBytes = 256u << 10;
constexpr uint64_t kEncodedPartBytes = 32u << 10;  // a smaller part comes as records

constexpr uint64_t kPinRests = 30'000'000'000;  // so long it holds compaction back

}  // namespace

Cursor::Cursor(ReadContext* store, const RangeQuery& query, Revision position, ReadError refused)
    : ReadOp(store),
      begin_(query.interval.begin()),
      end_(query.interval.has_end() ? query.interval.end() : std::string_view()),
      query_(query),
      plan_(query),
      position_(position),
      refused_(refused),
      store_lives_(store->scope().alive()),
      executor_(store->runtime.executor) {
  // The interval refers to the caller's bytes: to ours from here on.
  if (query.interval.has_end())
    query_.interval = api::Interval::of(begin_, end_);
  else if (query.interval.is_unbounded())
    query_.interval = api::Interval::from(begin_);
  else
    query_.interval = api::Interval::point(begin_);
  rest_ = query_.interval;
  totals_.current_revision = store->state.revision;
  totals_.read_revision = position.main - 1;
  if (refused == ReadError::kNone) pin_ = store->pins.pin(totals_.read_revision);
}

Cursor::~Cursor() {
  if (timer_ != 0) executor_->cancel(timer_);
}

void Cursor::cancel() {
  cancelled_ = true;
  wanted_ = nullptr;
  on_measured_ = nullptr;
  on_read_ = nullptr;
}

bool Cursor::wanted() {
  if (wanted_ && !wanted_()) cancel();
  return !cancelled_;
}

// ---- Measuring
// -------------------------------------------------------------------------------------------------------

void Cursor::measure(UniqueFunction<void(const RangeTotals&)> done) {
  QUORATE_ASSERT(!is_measured_ && !on_measured_, "a cursor is measured once");
  on_measured_ = std::move(done);
  if (store_lives_.expired()) return measured(ReadError::kStopped, {});
  if (refused_ != ReadError::kNone) return measured(refused_, {});
  begin_measuring();
}

void Cursor::begin_count() {
  totals_.count = 0;
  rest_ = query_.interval;
  // A backward range needs no permission, and the keys between it and a remembered count are not the
  // caller's.
  if (rest_.empty()) return looked();
  const RecentCounts::Count* known = store_.recent_counts().find(totals_.read_revision, query_.interval);
  if (known == nullptr) return count(1);
  totals_.count = known->keys;
  if (known->begin == begin_) return looked();
  resume_ = known->begin;
  rest_ = api::Interval::of(resume_, begin_);
  count(-1);
}

// Adds the keys of rest_ to the count, or subtracts them.
void Cursor::count(int64_t sign) {
  std::optional<std::string> resume;
  totals_.count += sign * store_.index.count(rest_, totals_.read_revision, kCountSlice, &resume);
  if (resume) {
    resume_ = std::move(*resume);
    rest_ = rest_.rest(resume_);
    return go_on([this, sign] { count(sign); });
  }
  // At the current revision a count costs little.
  if (totals_.read_revision < totals_.current_revision)
    store_.recent_counts().remember(totals_.read_revision, query_.interval, totals_.count);
  looked();
}

void Cursor::add(const FoundKey& found, uint64_t max_ahead_bytes) {
  ++totals_.records;
  totals_.bytes += wire::bytes_field_size(kReplyField, size_of(found));
  const bool is_handed_over = max_ahead_bytes != 0 && totals_.bytes > max_ahead_bytes;
  if (totals_.records <= static_cast<int64_t>(kAhead) && !is_handed_over) return ahead_.push_back(found);
  if (!ahead_.empty()) ahead_ = std::vector<FoundKey>();  // many may be under way
}

void Cursor::measured(ReadError error, std::string text) {
  is_measured_ = true;
  rest_ = query_.interval;
  totals_.error = error;
  totals_.text = std::move(text);
  if (ahead_.size() < static_cast<size_t>(totals_.records) || buggify("mvcc: keys are looked up again"))
    ahead_ = std::vector<FoundKey>();
  if (error != ReadError::kNone) {
    pin_.release();
    totals_.count = totals_.records = 0;
    totals_.more = false;
  }
  auto keep = shared_from_this();
  auto done = std::move(on_measured_);
  done(totals_);
}

// An answer may have more than a hundred ranges, and a cursor takes a kilobyte: they come one after another.
std::shared_ptr<RangeCursor> Cursor::beside(const RangeQuery& query, const RangeTotals* measured) {
  if (store_lives_.expired()) return nullptr;
  const std::shared_ptr<Cursor> cursor = make(store_, query, hold() ? totals_.read_revision : INT64_MAX);
  if (measured != nullptr) {
    cursor->totals_.records = measured->records;
    cursor->totals_.bytes = measured->bytes;
    cursor->is_measured_ = true;
  }
  return cursor;
}

// ---- Reading
// ---------------------------------------------------------------------------------------------------------

void Cursor::next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) {
  part_limit_ = max_bytes;
  read_bytes_ += std::exchange(part_bytes_, 0);
  items_.clear();
  if (wake(std::move(done))) serve();
}

void Cursor::again(UniqueFunction<void(const Fetched&)> done) {
  if (!wake(std::move(done))) return;
  if (!items_.empty()) return gathered();
  // Many small ones, which were not kept: at one revision the same are found again.
  QUORATE_ASSERT(part_records_ <= read_, "only the last part is read again");
  read_ -= part_records_;
  part_bytes_ = 0;
  rewind();
  serve();
}

// False: it rested for so long that compaction has taken what was to be read, or the store is gone.
bool Cursor::wake(UniqueFunction<void(const Fetched&)> done) {
  QUORATE_ASSERT(is_measured_ && !on_read_, "a measured cursor takes one request at a time");
  resting_since_ns_ = 0;
  on_read_ = std::move(done);
  if (store_lives_.expired()) {
    resolved(ReadError::kStopped, {});
    return false;
  }
  if (hold()) return true;
  resolved(ReadError::kCompacted, {});
  return false;
}

bool Cursor::hold() {
  if (!pin_.held() && totals_.read_revision >= store_.state.compacted)
    pin_ = store_.pins.pin(totals_.read_revision);
  return pin_.held();
}

void Cursor::serve() {
  QUORATE_ASSERT(is_measured_ && read_ <= totals_.records, "a cursor reads what it has measured");
  if (read_ == totals_.records) return gathered();
  QUORATE_ASSERT(pin_.held(), "no compaction removes what a cursor reads");
  QUORATE_ASSERT(ahead_.empty() || std::ssize(ahead_) == totals_.records, "a cursor keeps all keys or none");
  if (ahead_.empty()) return gather_rest();
  while (read_ < totals_.records && gather(ahead_[static_cast<size_t>(read_)])) {
  }
  gathered();
}

// False: the part is full without this one.
bool Cursor::gather(const FoundKey& found) {
  const uint64_t size = wire::bytes_field_size(kReplyField, size_of(found));
  if (!items_.empty() && part_bytes_ + size > part_limit_) return false;
  if (field_ != 0 && items_.size() == kScanSlice) return false;
  if (items_.empty()) {
    part_begin_ = found.entry->key();
    const uint64_t mean = totals_.bytes / static_cast<uint64_t>(totals_.records);
    items_.reserve(std::min<uint64_t>(
        {static_cast<uint64_t>(totals_.records - read_), part_limit_ / mean + 1, kScanSlice}));
  }
  items_.push_back(found);
  part_bytes_ += size;
  ++read_;
  return true;
}

// What is read in passing must not push out what is read often.
bool Cursor::may_evict() {
  const uint64_t budget = store_.cache.budget();
  if (std::max(totals_.bytes, read_bytes_) > store_.cache.max_read_bytes()) return false;
  if (totals_.bytes <= kLongRangeBytes) return true;
  if (!is_repeated_) is_repeated_ = store_.recent_ranges().repeats(begin_, end_, totals_.bytes, budget / 4);
  return *is_repeated_ || store_.cache.admits_scanned();
}

void Cursor::gathered() {
  if (query_.keys_only) return keys_only();
  if (!may_evict()) {
    // The rest of a range that exceeds the cache would miss at each reading, so its start is not kept either.
    const bool fits = std::max(totals_.bytes, read_bytes_) <= store_.cache.budget();
    for (FoundKey& item : items_) {
      item.may_evict = false;
      if (!fits) item.entry = nullptr;
    }
  }
  const bool is_large = part_bytes_ > kEncodedPartBytes || buggify("mvcc: a small part is encoded", 700'000);
  if (field_ == 0 || !is_large || part_bytes_ > part_limit_) return resolve();
  auto done = [self = self()](const Fetched& part) { self->deliver(part); };
  std::make_shared<PartBuilder>(&store_, items_, field_, std::move(done))->start([this] { return wanted(); });
}

KeyValueView Cursor::without_value(const FoundKey& found) const {
  const KeyVersion& v = found.version;
  // etcd 3.7 answers from its index, which has no lease, unless it had to read the records to sort them.
  const int64_t lease = query_.target == SortTarget::kValue ? v.lease : 0;
  return {found.entry->key(), {}, v.create_main, v.mod.main, v.version, lease};
}

uint64_t Cursor::size_of(const FoundKey& found) const {
  return query_.keys_only ? encoded_size(without_value(found)) : found.version.record_size;
}

void Cursor::keys_only() {
  const size_t end = std::min(items_.size(), records_.size() + kScanSlice);
  for (size_t i = records_.size(); i < end; ++i) {
    const KeyValueView kv = without_value(items_[i]);
    const size_t size = encoded_size(kv);
    uint8_t* bytes = allocate(size);
    encode(kv, bytes);
    records_.emplace_back(bytes, size);
  }
  if (end < items_.size()) return go_on([this] { keys_only(); });
  resolved(ReadError::kNone, {});
}

void Cursor::resolved(ReadError error, std::string text) {
  Fetched result{error, std::move(text), {}};
  if (error == ReadError::kNone) result.records = records_;
  deliver(result);
}

void Cursor::deliver(const Fetched& part) {
  auto keep = shared_from_this();
  auto done = std::move(on_read_);
  if (done) done(part);
  // Of many small ones only where they began.
  part_records_ = static_cast<int64_t>(items_.size());
  if (items_.size() > 1) items_ = std::vector<FoundKey>();
  clear_records();
}

// ---- A client that does not read
// -------------------------------------------------------------------------------------

void Cursor::rest(bool resting) {
  if (!resting) {
    resting_since_ns_ = 0;
    return;
  }
  shrink();
  resting_since_ns_ = executor_->clock().monotonic_ns();
  if (timer_ == 0) rested();
}

void Cursor::rested() {
  timer_ = 0;
  if (resting_since_ns_ == 0 || !pin_.held()) return;
  const uint64_t now = executor_->clock().monotonic_ns();
  const uint64_t keeps_ns = shrink_after(now - resting_since_ns_);
  if (now - resting_since_ns_ >= kPinRests) return pin_.release();
  const uint64_t due = resting_since_ns_ + std::min(keeps_ns, kPinRests);
  timer_ = executor_->at(due, store_.scope().guard([weak = weak_from_this()] {
    if (auto self = weak.lock()) static_cast<Cursor&>(*self).rested();
  }));
}

std::shared_ptr<Cursor> Cursor::make(ReadContext& store, const RangeQuery& query, int64_t held) {
  Revision position = query.before;
  int64_t revision = position.main != 0 ? position.main - 1 : query.revision;
  ReadError refused = store.check_revision(&revision);
  if (refused == ReadError::kCompacted && revision >= held) refused = ReadError::kNone;
  if (position.main == 0) position = {std::min(revision, INT64_MAX - 1) + 1, 0};  // it may be refused
  if (RangePlan(query).sorted && !query.interval.is_point() && !query.count_only)
    return std::make_shared<SortedCursor>(&store, query, position, refused);
  return std::make_shared<KeyCursor>(&store, query, position, refused);
}

}  // namespace quorate::mvcc
