#include "mvcc/stretch.h"

#include <algorithm>

namespace quorate::mvcc {

Stretch::Stretch(Item behind, uint64_t wanted, size_t room, bool by_number)
    : behind_(behind), wanted_(wanted), room_(room), by_number_(by_number) {}

void Stretch::reserve(size_t offers) { items_.reserve(std::min(offers, room_) + 1); }

void Stretch::offer(Item item) {
  const bool passed = passed_;
  passed_ = passed || item.entry == behind_.entry;
  if (by_number_) {
    if (behind_.entry != nullptr && (passed ? item.number < behind_.number : item.number <= behind_.number))
      return;
    if (kept_ != 0 && item.number >= items_[kept_ - 1].number) return;
  }
  items_.push_back(item);
}

// Without numbers only sorting shows who comes behind `behind`: so it is sorted with them, at the place that
// its key gives it among equal ones.
void Stretch::close() {
  if (by_number_ || behind_.entry == nullptr) return;
  if (std::any_of(items_.begin(), items_.end(), [this](Item item) { return item.entry == behind_.entry; }))
    return;
  items_.insert(passed_ ? items_.begin() : items_.end(), behind_);
}

void Stretch::sort() {
  std::stable_sort(items_.begin(), items_.end(), [](Item a, Item b) { return a.number < b.number; });
}

// Where some were dropped, those that came later are not all that belong behind the kept ones.
uint64_t Stretch::needed(bool to_finish) const {
  return to_finish && kept_ == 0 ? wanted_ : std::min<uint64_t>(wanted_, room_ / 2);
}

void Stretch::trim() { keep(needed(false)); }

void Stretch::finish() {
  keep(needed(true));
  if (items_.size() < items_.capacity() / 4) items_.shrink_to_fit();
}

void Stretch::keep(uint64_t most) {
  if (!by_number_ && behind_.entry != nullptr) {
    const auto is_behind = [this](Item item) { return item.entry == behind_.entry; };
    items_.erase(items_.begin(), std::find_if(items_.begin(), items_.end(), is_behind) + 1);
  }
  if (items_.size() <= most) return;
  items_.resize(most);
  kept_ = most;
}

}  // namespace quorate::mvcc
