// A stretch of an order other than that of the keys: the first few of those that come behind a given one.
// It is found in one pass over all keys, with room for twice as many: whenever that is full it is sorted, and
// its latter half is dropped. Equal ones are in the order of the keys. Private to this folder.
//
//   offer, offer ... full ─▶ close, sort, trim ─▶ offer ... no more keys ─▶ close, sort, finish
//
// [loop], but for sort()
#pragma once

#include <cstdint>
#include <vector>

#include "mvcc/index/key_entry.h"

namespace quorate::mvcc {

class Stretch {
 public:
  struct Item {
    KeyEntry* entry = nullptr;
    int64_t number = 0;  // the lowest comes first
  };

  Stretch() = default;
  // Of those behind `behind` (no entry: of all) at most `wanted`, and at least so many or half of `room`,
  // if there are. Without `by_number` the caller sorts items(), and keeps equal ones as they are.
  // REQUIRES: room >= 2, wanted >= 1.
  Stretch(Item behind, uint64_t wanted, size_t room, bool by_number);

  // Takes its memory at once, where many will be offered.
  void reserve(size_t offers);
  // In the order of the keys, `behind` among them. REQUIRES: not full.
  void offer(Item item);
  bool full() const { return items_.size() >= room_; }
  // After it items() are what is to be sorted.
  void close();
  // By number. Touches nothing but its own memory.
  void sort();
  // So many of those behind `behind` are kept by finish(), or by trim(): the others need not be in order.
  uint64_t needed(bool to_finish) const;
  // Of sorted items: makes room for more, or leaves the result.
  void trim();
  void finish();

  std::vector<Item>& items() { return items_; }

 private:
  void keep(uint64_t most);

  std::vector<Item> items_;
  Item behind_;
  uint64_t wanted_ = 0;
  size_t room_ = 1;
  size_t kept_ = 0;  // at the front, when others were dropped for coming behind them; 0: none were
  bool by_number_ = true;
  bool passed_ = false;  // `behind` was offered
};

}  // namespace quorate::mvcc
