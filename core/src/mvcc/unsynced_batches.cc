#include "mvcc/unsynced_batches.h"

#include <utility>

#include "base/assert.h"

namespace quorate::mvcc {

void UnsyncedBatches::start_after(uint64_t number) {
  QUORATE_ASSERT(open_ == nullptr, "a store starts once");
  open_ = std::make_unique<WriteBatch>(number + 1);
}

void UnsyncedBatches::seal() {
  sealed_bytes_ += open_->bytes();
  Revision newest = sealed_.empty() ? Revision() : sealed_.back().newest;
  if (!open_->records().empty()) {
    QUORATE_ASSERT(open_->records().front().revision > newest, "revisions ascend from batch to batch");
    newest = open_->records().back().revision;
  }
  sealed_.push_back(
      {std::exchange(open_, std::make_unique<WriteBatch>(open_number() + 1)), newest, open_entry_});
  if (open_entry_) find_largest_entry();
  if (!in_parts_) open_entry_ = Index();
}

void UnsyncedBatches::release(uint64_t number) {
  QUORATE_ASSERT(number < open_number(), "only a sealed batch can be synced");
  for (; first_number() <= number; sealed_.pop_front()) sealed_bytes_ -= sealed_.front().batch->bytes();
  QUORATE_ASSERT(!sealed_.empty() || sealed_bytes_ == 0, "a sealed batch does not change");
  if (largest_entry_bytes_ != 0) find_largest_entry();
}

const WriteBatch& UnsyncedBatches::sealed(uint64_t number) const {
  QUORATE_ASSERT(number >= first_number() && number < open_number(), "the batch is sealed and not released");
  return *sealed_[number - first_number()].batch;
}

void UnsyncedBatches::begin_parts(Index index) {
  QUORATE_ASSERT(!in_parts_, "one entry is applied at a time");
  in_parts_ = true;
  open_entry_ = index;
}

uint64_t UnsyncedBatches::payload() const {
  uint64_t bytes = open_->payload();
  for (const Slot& slot : sealed_) bytes += slot.batch->payload();
  return bytes;
}

void UnsyncedBatches::find_largest_entry() {
  largest_entry_bytes_ = 0;
  Index entry;
  uint64_t bytes = 0;
  for (const Slot& slot : sealed_) {
    if (std::exchange(entry, slot.entry) != slot.entry) bytes = 0;
    bytes += slot.batch->bytes();
    if (entry) largest_entry_bytes_ = std::max(largest_entry_bytes_, bytes);
  }
}

bool UnsyncedBatches::find(Revision revision, plugin::ByteView* record) const {
  if (open_->find(revision, record)) return true;
  auto at = std::lower_bound(sealed_.begin(), sealed_.end(), revision,
                             [](const Slot& slot, Revision r) { return slot.newest < r; });
  return at != sealed_.end() && at->batch->find(revision, record);
}

Revision UnsyncedBatches::first_revision() const {
  for (const Slot& slot : sealed_)
    if (!slot.batch->records().empty()) return slot.batch->records().front().revision;
  return open_->records().empty() ? Revision{INT64_MAX, 0} : open_->records().front().revision;
}

}  // namespace quorate::mvcc
