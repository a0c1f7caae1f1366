// A Range in another order than that of the keys. It keeps a list of the entries that come next, and makes
// that again whenever it has run out or was dropped: at one revision the order does not change.
//
// [loop] Private to mvcc.
#pragma once

#include "mvcc/read/range_cursor.h"
#include "mvcc/read/value_order.h"
#include "mvcc/stretch.h"

namespace quorate::mvcc {

class SortedCursor final : public Cursor {
 public:
  SortedCursor(ReadContext* store, const RangeQuery& query, Revision position, ReadError refused);

  void next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) override;

 private:
  void begin_measuring() override { make_list(); }
  void looked() override;
  void gather_rest() override;
  void rewind() override { behind_ = part_behind_; }
  void shrink() override;
  uint64_t shrink_after(uint64_t idle_ns) override;

  std::shared_ptr<SortedCursor> self() { return std::static_pointer_cast<SortedCursor>(shared_from_this()); }
  void make_list();
  size_t list_capacity() const;
  void look();
  void list(const FoundKey& found);
  void sort();
  void sort_values();
  void values_sorted(const ValueOrder& values, ReadError error, const std::string& text);
  void sorted();
  const Stretch::Item* listed_at(int64_t place);
  void size_list();
  void drop_list();
  void acquire_permits(uint32_t permits);

  const bool few_;  // only the beginning of the order is wanted, so the list stays short
  Stretch list_;
  int64_t list_from_ = 0;        // the place of its first item in the response
  Stretch::Item behind_;         // the last item that was measured or read
  Stretch::Item part_behind_;    // the same before the last part
  int64_t listable_ = 0;         // items of the whole order
  uint64_t listable_bytes_ = 0;  // their size in a response
  uint64_t value_bytes_ = 0;     // of their records
  bool looked_at_all_ = false;
  const std::shared_ptr<Semaphore> semaphore_;
  Permit permits_;  // empty if the list is short, or does not outlast a loop iteration
  uint64_t permits_since_ns_ = 0;
};

}  // namespace quorate::mvcc
