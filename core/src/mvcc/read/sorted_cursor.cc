#include "mvcc/read/sorted_cursor.h"

#include <algorithm>

#include "base/assert.h"
#include "wire/primitive.h"

namespace quorate::mvcc {
namespace {

constexpr size_t kSortOnLoop = 4096;  // more items are sorted on a worker thread
constexpr int64_t kFew = 64;
// A sort runs alone if the index has more keys, or if it reads more bytes of values.
constexpr uint64_t kManyKeys = 64u << 10, kValueBytes = 256u << 10;
constexpr uint64_t kIdleListNs = 1'000'000'000;    // how long a list is kept for a client that does not read
constexpr uint64_t kMaxPermitNs = 10'000'000'000;  // while others wait

// Of an order of which only the beginning is wanted.
bool wants_few(const RangeQuery& q, const RangePlan& plan) {
  return q.limit > 0 && q.limit <= kFew && plan.scan_limit == 0 && q.target != SortTarget::kValue;
}

}  // namespace

SortedCursor::SortedCursor(ReadContext* store, const RangeQuery& query, Revision position, ReadError refused)
    : Cursor(store, query, position, refused),
      few_(wants_few(query, plan_)),
      semaphore_(store->sort_permits()) {}

void SortedCursor::next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) {
  part_behind_ = behind_;
  Cursor::next(max_bytes, std::move(done));
}

// A cursor that waits has no list, so it starts again.
void SortedCursor::acquire_permits(uint32_t permits) {
  drop_list();
  auto begin = [self = self()](Permit granted) {
    QUORATE_ASSERT(!self->permits_, "a sort that waits while it holds permits could deadlock");
    self->permits_ = std::move(granted);
    self->permits_since_ns_ = self->executor_->clock().monotonic_ns();
    if (self->wanted()) self->make_list();
  };
  semaphore_->acquire(permits, store_.scope().guard(std::move(begin)));
}

void SortedCursor::make_list() {
  list_from_ = is_measured_ ? read_ : totals_.records;
  const uint64_t wanted = query_.limit > 0 ? static_cast<uint64_t>(query_.limit - list_from_) : INT64_MAX;
  list_ = Stretch(behind_, wanted, list_capacity(), query_.target != SortTarget::kValue);
  if (permits_) list_.reserve(store_.index.entries());
  value_bytes_ = listable_bytes_ = 0;
  listable_ = 0;
  only_count_ = looked_at_all_ = false;
  if (!is_measured_) totals_.count = 0;
  rest_ = query_.interval;
  look();
}

// Each list is a pass over all keys. So that they are few, it grows with the store, and may take as much
// memory as its client has read. By value a pass reads every record: there the rest comes in one, once the
// client has taken more than a socket holds, or where the response cannot begin without it.
size_t SortedCursor::list_capacity() const {
  constexpr uint64_t kForEachKey = 4;                // bytes
  constexpr uint64_t kByNumber = 24, kByValue = 52;  // bytes of an item while it is sorted
  constexpr uint64_t kInSocket = 5u << 20;
  if (few_) return 2 * static_cast<size_t>(query_.limit);
  const uint64_t keys = store_.index.entries();
  const uint64_t bytes = std::max(store_.options.order_bytes, kForEachKey * keys);
  if (query_.target != SortTarget::kValue)
    return std::max<uint64_t>(2, std::max(bytes, read_bytes_) / kByNumber);
  if (totals_.more) return std::max(bytes / kByValue, 2 * static_cast<uint64_t>(query_.limit));
  return std::max<uint64_t>(2, read_bytes_ > kInSocket ? keys + 1 : bytes / kByValue);
}

void SortedCursor::look() {
  const auto take = [this](const FoundKey& found) {
    if (plan_.scan_limit != 0 && static_cast<uint64_t>(listable_) == plan_.scan_limit) return false;
    list(found);
    return true;
  };
  const Looked result = look_at_slice([this] { return list_.full(); }, take);
  if (result != Looked::kPaused) return result == Looked::kEnough ? begin_count() : looked();
  // Only now does the list outlast a loop iteration. So a sort of a few keys, as for a lock, never waits.
  if (!few_ && !permits_)
    return acquire_permits(store_.index.entries() > kManyKeys ? semaphore_->capacity() : 1);
  if (list_.full()) return sort();
  go_on([this] { look(); });
}

void SortedCursor::looked() {
  looked_at_all_ = true;
  sort();
}

void SortedCursor::list(const FoundKey& found) {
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

void SortedCursor::sort() {
  list_.close();
  if (query_.target == SortTarget::kValue) return sort_values();
  if (list_.items().size() <= kSortOnLoop) {
    list_.sort();
    return sorted();
  }
  executor_->offload(
      Lane::kBulk, [self = self()] { self->list_.sort(); }, store_.scope().guard([self = self()] {
        if (self->wanted()) self->sorted();
      }));
}

void SortedCursor::sort_values() {
  if (permits_.count() < semaphore_->capacity() && value_bytes_ > kValueBytes)
    return acquire_permits(semaphore_->capacity());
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

void SortedCursor::values_sorted(const ValueOrder& values, ReadError error, const std::string& text) {
  if (error != ReadError::kNone) {
    drop_list();
    return is_measured_ ? resolved(error, text) : measured(error, text);
  }
  list_.items().resize(values.size());
  for (size_t i = 0; i < values.size(); ++i) list_.items()[i].entry = values[i];
  sorted();
}

void SortedCursor::sorted() {
  if (!looked_at_all_) {
    list_.trim();
    return go_on([this] { look(); });
  }
  list_.finish();
  QUORATE_ASSERT(!list_.items().empty() || list_from_ == 0, "an order goes on where it was left");
  if (store_.index.entries() <= kManyKeys) permits_.shrink(list_.items().size() <= kScanSlice ? 0 : 1);
  if (is_measured_) return list_.items().empty() ? gathered() : serve();
  totals_.more = query_.limit > 0 && listable_ > query_.limit;
  if (totals_.more && query_.target == SortTarget::kValue && std::ssize(list_.items()) < query_.limit)
    return make_list();  // now with memory for all that it has to measure
  if (totals_.more || listable_ <= static_cast<int64_t>(kAhead)) return size_list();
  // The size of all does not depend on their order.
  totals_.records = listable_;
  totals_.bytes = listable_bytes_;
  measured(ReadError::kNone, {});
}

// Null: the list is of another stretch.
const Stretch::Item* SortedCursor::listed_at(int64_t place) {
  const auto at = static_cast<size_t>(place - list_from_);
  return place >= list_from_ && at < list_.items().size() ? &list_.items()[at] : nullptr;
}

void SortedCursor::size_list() {
  const int64_t records = totals_.more ? query_.limit : listable_;
  for (size_t seen = 0; totals_.records < records; ++seen) {
    if (seen == kScanSlice) return go_on([this] { size_list(); });
    const Stretch::Item* item = listed_at(totals_.records);
    if (item == nullptr) return make_list();
    FoundKey found{item->entry, {}};
    if (!sees(*found.entry, &found.version)) {
      drop_list();
      return measured(ReadError::kCorrupt, "a key disappeared from the index during a read");
    }
    add(found);
    behind_ = *item;
  }
  behind_ = {};
  if (ahead_.size() == static_cast<size_t>(records) || list_from_ != 0) drop_list();
  measured(ReadError::kNone, {});
}

void SortedCursor::drop_list() {
  list_ = Stretch();
  permits_.release();
}

void SortedCursor::gather_rest() {
  while (read_ < totals_.records) {
    const Stretch::Item* item = listed_at(read_);
    if (item == nullptr) return make_list();
    FoundKey found{item->entry, {}};
    if (!sees(*found.entry, &found.version) || !gather(found)) break;
    behind_ = *item;
  }
  gathered();
}

void SortedCursor::shrink() {
  if (read_ == 0) ahead_ = std::vector<FoundKey>();
  const uint64_t held_ns = executor_->clock().monotonic_ns() - permits_since_ns_;
  if (permits_ && semaphore_->waiters() != 0 && held_ns > kMaxPermitNs) drop_list();
}

uint64_t SortedCursor::shrink_after(uint64_t idle_ns) {
  if (idle_ns >= kIdleListNs && !list_.items().empty()) drop_list();
  return list_.items().empty() ? UINT64_MAX : kIdleListNs;
}

}  // namespace quorate::mvcc
