// The batches that the engine has not synced: the sealed ones, and the open one that is being filled. Their
// numbers are consecutive. Every record in them can be read.
//
// [loop] Private to mvcc.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>

#include "mvcc/write_batch.h"

namespace quorate::mvcc {

class UnsyncedBatches {
 public:
  // REQUIRES: before any other call.
  void start_after(uint64_t number);

  WriteBatch& open() { return *open_; }
  // Opens the next batch.
  void seal();
  // Drops the sealed batches up to that one.
  void release(uint64_t number);
  // The sealed batches are [first_number(), open_number()).
  uint64_t first_number() const { return open_number() - sealed_.size(); }
  uint64_t open_number() const { return open_->number(); }
  const WriteBatch& sealed(uint64_t number) const;

  // The entry at `index` is applied in parts until end_entry(), and may span batches.
  void begin_parts(Index index);
  void end_entry() { in_parts_ = false; }
  bool in_parts() const { return in_parts_; }

  bool find(Revision revision, plugin::ByteView* record) const;
  // The first record here. The engine has all earlier ones. INT64_MAX as its main revision: there is none.
  Revision first_revision() const;
  // Calls visit(const WriteBatch::Kept&) for each record from there on, ascending, until it returns false.
  template <typename F>
  void scan(Revision from, F&& visit) const {
    for (const Slot& slot : sealed_)
      if (!scan_batch(*slot.batch, from, visit)) return;
    scan_batch(*open_, from, visit);
  }

  // Of memory.
  uint64_t bytes() const { return sealed_bytes_ + open_->bytes(); }
  // The most that one entry in parts has in sealed batches.
  uint64_t largest_entry_bytes() const { return largest_entry_bytes_; }
  uint64_t bytes_beside_largest_entry() const {
    return bytes() - std::max(largest_entry_bytes_, in_parts_ ? open_->bytes() : 0);
  }
  // Of keys and values, which may be half of bytes().
  uint64_t payload() const;

 private:
  struct Slot {
    std::unique_ptr<WriteBatch> batch;
    Revision newest;  // of the records up to and including this batch
    Index entry;      // the entry in parts whose records it has; 0: none
  };

  template <typename F>
  static bool scan_batch(const WriteBatch& batch, Revision from, F& visit) {
    const auto& records = batch.records();
    if (records.empty() || records.back().revision < from) return true;
    auto at = std::lower_bound(records.begin(), records.end(), from,
                               [](const WriteBatch::Kept& kept, Revision r) { return kept.revision < r; });
    for (; at != records.end(); ++at)
      if (!visit(*at)) return false;
    return true;
  }

  void find_largest_entry();

  std::deque<Slot> sealed_;
  std::unique_ptr<WriteBatch> open_;
  Index open_entry_;  // as Slot::entry
  bool in_parts_ = false;
  uint64_t sealed_bytes_ = 0, largest_entry_bytes_ = 0;
};

}  // namespace quorate::mvcc
