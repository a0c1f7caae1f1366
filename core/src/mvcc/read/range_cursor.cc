#include "mvcc/read/range_cursor.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/mutant.h"
#include "mvcc/read/part_builder.h"
#include "wire/primitive.h"

namespace quorate::mvcc {
namespace {

constexpr size_t kLookSlice = 2048;        // index entries of one turn
constexpr size_t kScanSlice = 4096;        // the same while it reads: a part of a long answer is one slice
constexpr uint64_t kCountSlice = 2000;     // leaves of one turn
constexpr size_t kSortOnLoop = 4096;       // more are sorted on a helper thread
constexpr int64_t kFew = 64;               // of an order: the list stays short
constexpr size_t kAhead = 1024;            // keys that are kept when they were measured: fewer than a slice
constexpr uint64_t kManyKeys = 64u << 10;  // in the index: one order of so many is made at a time
constexpr uint64_t kValueBytes = 256u << 10;  // of records to be sorted by value: more, one at a time
constexpr uint32_t kReplyField = 2;           // of a record in a RangeResponse
constexpr uint64_t kCacheShare = 8;           // what is more than this part of the cache does not fill it

constexpr uint64_t kLongRangeBytes = 256u << 10;
constexpr uint64_t kEncodedPartBytes = 32u << 10;  // a smaller part comes as records

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kListRests = 1 * kSecond;   // so long an order is kept for a client that does not read
constexpr uint64_t kTurnLasts = 10 * kSecond;  // while others wait
constexpr uint64_t kPinRests = 30 * kSecond;   // so long it holds compaction back

bool in_bounds(int64_t v, int64_t min, int64_t max) {
  return (min == 0 || v >= min) && (max == 0 || v <= max);
}

// Of an order of which only the beginning is wanted.
bool wants_few(const RangeQuery& q, const RangePlan& plan) {
  return q.limit > 0 && q.limit <= kFew && plan.scan_limit == 0 && q.target != SortTarget::kValue;
}

}  // namespace

int64_t sort_key(SortTarget target, const KeyVersion& v) {
  switch (target) {
    case SortTarget::kVersion:
      return v.version;
    case SortTarget::kCreate:
      return v.create_main;
    case SortTarget::kMod:
      return v.mod.main;
    case SortTarget::kKey:
    case SortTarget::kValue:
      break;
  }
  return 0;
}

bool passes_filters(const RangeQuery& q, const KeyVersion& v) {
  return in_bounds(v.mod.main, q.min_mod, q.max_mod) && in_bounds(v.create_main, q.min_create, q.max_create);
}

// etcd pushes the limit down (one more, to know whether there is more) unless something is filtered or an
// order is asked for; target without order therefore sorts only what the limit left
// (server/etcdserver/txn/range.go).
RangePlan::RangePlan(const RangeQuery& q) {
  filtered = q.has_bounds();
  sorted = q.target != SortTarget::kKey || q.order == SortOrder::kDescend;
  bool default_order =
      q.order == SortOrder::kNone || (q.target == SortTarget::kKey && q.order == SortOrder::kAscend);
  if (default_order && !filtered && q.limit > 0 && q.limit < INT64_MAX)
    scan_limit = static_cast<uint64_t>(q.limit) + 1;
}

Cursor::Cursor(StoreImpl* store, const RangeQuery& query, Revision position, ReadError refused)
    : ReadOp(store),
      begin_(query.interval.begin()),
      end_(query.interval.has_end() ? query.interval.end() : std::string_view()),
      query_(query),
      plan_(query),
      position_(position),
      refused_(refused),
      store_lives_(store->alive_),
      listed_(plan_.sorted && !query.interval.is_point()),
      few_(listed_ && wants_few(query, plan_)),
      turns_(store->turns_),
      executor_(store->runtime_.executor) {
  // The interval refers to the caller's bytes: to ours from here on.
  if (query.interval.has_end())
    query_.interval = api::Interval::of(begin_, end_);
  else if (query.interval.is_unbounded())
    query_.interval = api::Interval::from(begin_);
  else
    query_.interval = api::Interval::point(begin_);
  rest_ = query_.interval;
  totals_.current_revision = store->state_.revision;
  totals_.read_revision = position.main - 1;
  if (refused == ReadError::kNone) pin_ = store->pins_.pin(totals_.read_revision);
}

Cursor::~Cursor() {
  if (timer_ != 0) executor_->cancel(timer_);
  give_back_turn();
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
  on_measured_ = std::move(done);
  if (store_lives_.expired()) return measured(ReadError::kStopped, {});
  if (refused_ != ReadError::kNone) return measured(refused_, {});
  only_count_ = query_.count_only;
  // Between two entries the index knows the number; within one the keys are looked at.
  if (only_count_) return position_.sub == 0 ? begin_count() : look();
  if (listed_) return make_list();
  look();
}

void Cursor::look() {
  const size_t slice = buggify("mvcc: a look at one key") ? 1 : kLookSlice;
  size_t seen = 0;
  bool enough = false, paused = false;
  store_.index_.scan(rest_, [&](KeyEntry& entry) {
    if (seen++ == slice || list_.full()) {
      paused = true;
      resume_ = entry.key();
      return false;
    }
    enough = !consider(entry);
    return !enough;
  });
  if (paused) {
    // From here on the list outlasts a turn of the loop: then only a few may have one, or one where it may
    // become long. Who looks at few keys of many (for a lock), or wants few, waits for nobody.
    if (listed_ && !few_ && seats_ == 0 && !query_.count_only)
      return take_turn(store_.index_.entries() > kManyKeys ? turns_->all() : 1);
    rest_ = query_.interval.rest(resume_);
    if (list_.full()) return sort();
    go_on([this] { look(); });
  } else if (enough && !is_measured_) {
    begin_count();
  } else {
    looked();
  }
}

// False: the keys that follow change nothing but the count, and the index has that.
bool Cursor::consider(KeyEntry& entry) {
  FoundKey found{&entry, {}};
  if (!sees(entry, &found.version)) return true;
  if (!is_measured_) ++totals_.count;
  if (only_count_ || (plan_.filtered && !passes_filters(query_, found.version))) return true;
  if (listed_) {
    if (plan_.scan_limit == 0 || static_cast<uint64_t>(listable_) < plan_.scan_limit) {
      list(found);
      return true;
    }
  } else if (query_.limit <= 0 || totals_.records < query_.limit) {
    add(found);
    return true;
  } else {
    totals_.more = true;
  }
  only_count_ = true;
  return position_.sub != 0 && !is_measured_;
}

void Cursor::begin_count() {
  totals_.count = 0;
  rest_ = query_.interval;
  // A backward range needs no permission, and the keys between it and a remembered count are not the
  // caller's.
  if (rest_.empty() && !QUORATE_MUTANT(172)) return looked();
  const RecentCounts::Count* known = store_.recent_counts_.find(totals_.read_revision, query_.interval);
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
  totals_.count += sign * store_.index_.count(rest_, totals_.read_revision, kCountSlice, &resume);
  if (resume) {
    resume_ = std::move(*resume);
    rest_ = rest_.rest(resume_);
    return go_on([this, sign] { count(sign); });
  }
  // At the current revision a count costs little.
  if (totals_.read_revision < totals_.current_revision)
    store_.recent_counts_.remember(totals_.read_revision, query_.interval, totals_.count);
  looked();
}

void Cursor::looked() {
  looked_at_all_ = true;
  if (listed_ && !query_.count_only) return sort();
  measured(ReadError::kNone, {});
}

void Cursor::add(const FoundKey& found) {
  ++totals_.records;
  totals_.bytes += wire::bytes_field_size(kReplyField, size_of(found));
  const bool is_handed_over = !listed_ && query_.max_bytes != 0 && totals_.bytes > query_.max_bytes;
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
    drop_list();
    totals_.count = totals_.records = 0;
    totals_.more = false;
  }
  auto keep = shared_from_this();
  auto done = std::move(on_measured_);
  done(totals_);
}

// ---- Other orders
// ----------------------------------------------------------------------------------------------------

// Makes the list anew when it is this one's turn: who waits has none.
void Cursor::take_turn(uint32_t seats) {
  drop_list();
  auto begin = [self = self(), seats] {
    self->seats_ = seats;
    self->turn_since_ns_ = self->executor_->clock().monotonic_ns();
    if (self->wanted()) self->make_list();
  };
  turns_->take(store_.guarded(std::move(begin)), seats);
}

void Cursor::give_back_turn(uint32_t but) {
  if (seats_ > but) turns_->give_back(std::exchange(seats_, but) - but);
}

void Cursor::make_list() {
  list_from_ = is_measured_ ? read_ : totals_.records;
  const uint64_t wanted = query_.limit > 0 ? static_cast<uint64_t>(query_.limit - list_from_) : INT64_MAX;
  list_ = Stretch(behind_, wanted, list_room(), query_.target != SortTarget::kValue);
  if (seats_ != 0) list_.reserve(store_.index_.entries());
  value_bytes_ = listable_bytes_ = 0;
  listable_ = 0;
  only_count_ = looked_at_all_ = false;
  if (!is_measured_) totals_.count = 0;
  rest_ = query_.interval;
  look();
}

// Each list is a pass over all keys. So that they are few, it grows with the store, and may take as much
// memory as its client has read. By value a pass reads every record: there the rest comes in one, once the
// client has taken more than a socket holds, or where the answer cannot begin without it.
size_t Cursor::list_room() const {
  constexpr uint64_t kForEachKey = 4;                // bytes
  constexpr uint64_t kByNumber = 24, kByValue = 52;  // bytes of an item while it is sorted
  constexpr uint64_t kInSocket = 5u << 20;
  if (few_) return 2 * static_cast<size_t>(query_.limit);
  const uint64_t keys = store_.index_.entries();
  const uint64_t bytes = std::max(store_.options_.order_bytes, kForEachKey * keys);
  if (query_.target != SortTarget::kValue)
    return std::max<uint64_t>(2, std::max(bytes, read_bytes_) / kByNumber);
  if (totals_.more) return std::max(bytes / kByValue, 2 * static_cast<uint64_t>(query_.limit));
  return std::max<uint64_t>(2, read_bytes_ > kInSocket ? keys + 1 : bytes / kByValue);
}

void Cursor::list(const FoundKey& found) {
  ++listable_;
  listable_bytes_ += wire::bytes_field_size(kReplyField, size_of(found));
  value_bytes_ += found.version.record_size;
  const int64_t number =
      query_.target == SortTarget::kKey ? listable_ : sort_key(query_.target, found.version);
  list_.offer({found.entry, query_.order == SortOrder::kDescend ? -number : number});
  if (!few_ || !list_.full()) return;
  list_.sort();
  list_.trim();
}

void Cursor::sort() {
  list_.close();
  if (query_.target == SortTarget::kValue) return sort_values();
  if (list_.items().size() <= kSortOnLoop) {
    list_.sort();
    return sorted();
  }
  executor_->offload(
      Lane::kBulk, [self = self()] { self->list_.sort(); }, store_.guarded([self = self()] {
        if (self->wanted()) self->sorted();
      }));
}

void Cursor::sort_values() {
  if (seats_ < turns_->all() && value_bytes_ > kValueBytes) return take_turn(turns_->all());
  auto values = std::make_shared<ValueOrder>(&store_, position_, query_.order == SortOrder::kDescend,
                                             static_cast<uint64_t>(list_from_) + list_.needed(looked_at_all_),
                                             [this] { return wanted(); });
  values->reserve(list_.items().size());
  for (const Stretch::Item& item : list_.items()) values->add(item.entry);
  if (looked_at_all_) list_.items() = std::vector<Stretch::Item>();  // it may be long
  values->start([self = self(), values = values.get()](ReadError error, const std::string& text) {
    self->values_sorted(*values, error, text);
  });
}

void Cursor::values_sorted(const ValueOrder& values, ReadError error, const std::string& text) {
  if (error != ReadError::kNone) {
    drop_list();
    return is_measured_ ? resolved(error, text) : measured(error, text);
  }
  list_.items().resize(values.size());
  for (size_t i = 0; i < values.size(); ++i) list_.items()[i].entry = values[i];
  sorted();
}

void Cursor::sorted() {
  if (!looked_at_all_) {
    list_.trim();
    return go_on([this] { look(); });
  }
  list_.finish();
  QUORATE_ASSERT(!list_.items().empty() || list_from_ == 0, "an order goes on where it was left");
  if (store_.index_.entries() <= kManyKeys) give_back_turn(list_.items().size() <= kScanSlice ? 0 : 1);
  if (is_measured_) return list_.items().empty() ? gathered() : serve();
  totals_.more = query_.limit > 0 && listable_ > query_.limit;
  if (totals_.more && query_.target == SortTarget::kValue && std::ssize(list_.items()) < query_.limit)
    return make_list();  // now with room for all that it has to measure
  if (totals_.more || listable_ <= static_cast<int64_t>(kAhead)) return size_list();
  // The size of all does not depend on their order.
  totals_.records = listable_;
  totals_.bytes = listable_bytes_;
  measured(ReadError::kNone, {});
}

// Null: the list is of another stretch.
const Stretch::Item* Cursor::listed_at(int64_t place) {
  const auto at = static_cast<size_t>(place - list_from_);
  return place >= list_from_ && at < list_.items().size() ? &list_.items()[at] : nullptr;
}

void Cursor::size_list() {
  const int64_t records = totals_.more ? query_.limit : listable_;
  for (size_t seen = 0; totals_.records < records; ++seen) {
    if (seen == kScanSlice) return go_on([this] { size_list(); });
    const Stretch::Item* item = listed_at(totals_.records);
    if (item == nullptr) return make_list();
    FoundKey found{item->entry, {}};
    if (!sees(*found.entry, &found.version))
      return measured(ReadError::kCorrupt, "a key disappeared from the index during a read");
    add(found);
    behind_ = *item;
  }
  behind_ = {};
  if (ahead_.size() == static_cast<size_t>(records) || list_from_ != 0) drop_list();
  measured(ReadError::kNone, {});
}

void Cursor::drop_list() {
  list_ = Stretch();
  give_back_turn();
}

// An answer may have more than a hundred ranges, and a cursor takes a kilobyte: they come one after another.
std::shared_ptr<RangeCursor> Cursor::beside(const RangeQuery& query, const RangeTotals* measured) {
  if (store_lives_.expired()) return nullptr;
  const std::shared_ptr<Cursor> cursor =
      store_.make_cursor(query, hold() ? totals_.read_revision : INT64_MAX);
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
  part_behind_ = behind_;
  items_.clear();
  if (wake(std::move(done))) serve();
}

void Cursor::again(UniqueFunction<void(const Fetched&)> done) {
  if (!wake(std::move(done))) return;
  if (!items_.empty()) return gathered();
  // Many small ones, which were not kept: at one revision the same are found again.
  read_ -= part_records_;
  part_bytes_ = 0;
  behind_ = part_behind_;
  resume_ = part_begin_;
  rest_ = query_.interval.rest(resume_);
  serve();
}

// False: it rested for so long that compaction has taken what was to be read, or the store is gone.
bool Cursor::wake(UniqueFunction<void(const Fetched&)> done) {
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
  if (!pin_.held() && totals_.read_revision >= store_.state_.compacted)
    pin_ = store_.pins_.pin(totals_.read_revision);
  return pin_.held();
}

void Cursor::serve() {
  if (read_ == totals_.records) return gathered();
  if (!ahead_.empty()) return gather_ahead();
  if (!listed_) return gather_keys();
  gather_listed();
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

void Cursor::gather_ahead() {
  while (read_ < totals_.records && gather(ahead_[static_cast<size_t>(read_)])) {
  }
  gathered();
}

void Cursor::gather_listed() {
  while (read_ < totals_.records) {
    const Stretch::Item* item = listed_at(read_);
    if (item == nullptr) return make_list();
    FoundKey found{item->entry, {}};
    if (!sees(*found.entry, &found.version) || !gather(found)) break;
    behind_ = *item;
  }
  gathered();
}

void Cursor::gather_keys() {
  size_t seen = 0;
  bool full = false, paused = false;
  store_.index_.scan(rest_, [&](KeyEntry& entry) {
    FoundKey found{&entry, {}};
    paused = seen++ == kScanSlice;
    full = read_ == totals_.records;
    if (!paused && !full) {
      if (!sees(entry, &found.version) || (plan_.filtered && !passes_filters(query_, found.version)))
        return true;
      full = !gather(found);
      if (!full) return true;
    }
    resume_ = entry.key();
    return false;
  });
  if (paused || full) rest_ = query_.interval.rest(resume_);
  if (paused && !full) return go_on([this] { gather_keys(); });
  gathered();
}

// What is read in passing must not push out what is read often.
bool Cursor::may_be_cached() {
  const uint64_t budget = store_.cache_.budget();
  if (totals_.bytes > budget / kCacheShare) return false;
  if (totals_.bytes <= kLongRangeBytes) return true;
  if (!is_repeated_) is_repeated_ = store_.recent_ranges_.repeats(begin_, end_, totals_.bytes, budget / 4);
  return *is_repeated_ || store_.cache_.admits_scanned();
}

void Cursor::gathered() {
  if (query_.keys_only) return keys_only();
  if (!may_be_cached()) {
    for (FoundKey& item : items_) item.entry = nullptr;
  }
  const bool is_large = part_bytes_ > kEncodedPartBytes || buggify("mvcc: a small part is encoded", 700'000);
  if (field_ == 0 || !is_large || part_bytes_ > part_limit_) return resolve();
  auto done = [self = self()](const Fetched& part) { self->deliver(part); };
  std::make_shared<PartBuilder>(&store_, items_, field_, std::move(done))->start();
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
  forget_ahead();
  const uint64_t now = executor_->clock().monotonic_ns();
  if (seats_ != 0 && turns_->wanted() && now - turn_since_ns_ > kTurnLasts) drop_list();
  resting_since_ns_ = now;
  if (timer_ == 0) rested();
}

// Thousands may wait: what they found is found again, unless an order would have to be made for it.
void Cursor::forget_ahead() {
  if (ahead_.empty() || read_ == totals_.records || (listed_ && read_ != 0)) return;
  if (read_ != 0) {
    resume_ = ahead_[static_cast<size_t>(read_)].entry->key();
    rest_ = query_.interval.rest(resume_);
  }
  ahead_ = std::vector<FoundKey>();
}

void Cursor::rested() {
  timer_ = 0;
  if (resting_since_ns_ == 0 || !pin_.held()) return;
  const uint64_t now = executor_->clock().monotonic_ns();
  if (now - resting_since_ns_ >= kListRests && !list_.items().empty()) drop_list();
  if (now - resting_since_ns_ >= kPinRests) return pin_.release();
  const uint64_t due = resting_since_ns_ + (list_.items().empty() ? kPinRests : kListRests);
  timer_ = executor_->at(due, store_.guarded([weak = weak_from_this()] {
    if (auto self = weak.lock()) static_cast<Cursor&>(*self).rested();
  }));
}

// ---- The store's side
// ------------------------------------------------------------------------------------------------

std::shared_ptr<Cursor> StoreImpl::make_cursor(const RangeQuery& query, int64_t held) {
  Revision position = query.before;
  int64_t revision = position.main != 0 ? position.main - 1 : query.revision;
  ReadError refused = check_revision(&revision);
  if (refused == ReadError::kCompacted && revision >= held) refused = ReadError::kNone;
  if (position.main == 0) position = {std::min(revision, INT64_MAX - 1) + 1, 0};  // it may be refused
  return std::make_shared<Cursor>(this, query, position, refused);
}

std::shared_ptr<RangeCursor> StoreImpl::cursor(const RangeQuery& query) { return make_cursor(query); }

void StoreImpl::range(const RangeQuery& query, RangeDone done, UniqueFunction<bool()> wanted) {
  ++writer_.metrics().ranges;
  // One key whose record is in memory: by far the most frequent read takes no detour.
  if (query.interval.is_point() && !query.keys_only && query.before.main == 0 && !RangePlan(query).filtered) {
    RangeResult result;
    int64_t revision = query.revision;
    result.error = check_revision(&revision);
    result.current_revision = state_.revision;
    result.read_revision = revision;
    if (result.error != ReadError::kNone) return done(result);
    FoundKey item{index_.find(query.interval.begin()), {}};
    if (item.entry == nullptr || !item.entry->at(revision, &item.version)) return done(result);
    result.count = 1;
    if (query.count_only) return done(result);
    RecordCache::Pin keep_view(cache_);
    const uint8_t* data = nullptr;
    if (query.max_bytes == 0 || item.version.record_size < query.max_bytes) data = find_in_memory(item);
    if (data != nullptr) {
      Record record{data, item.version.record_size};
      result.records = {&record, 1};
      return done(result);
    }
  }
  const std::shared_ptr<Cursor> cursor = make_cursor(query);
  cursor->while_wanted(std::move(wanted));
  // The cursor keeps itself alive while it works: what it calls must not.
  cursor->measure([cursor = cursor.get(), most = query.max_bytes,
                   done = std::move(done)](const RangeTotals& totals) mutable {
    RangeResult result;
    static_cast<RangeTotals&>(result) = totals;
    if (totals.records == 0) return done(result);
    // What takes several turns of the loop is not in memory as a whole meanwhile: thousands may be asked for.
    if (most != 0 && (totals.bytes > most || totals.records > static_cast<int64_t>(kAhead))) {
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
