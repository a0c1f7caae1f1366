// Puts keys in the order of their values without having the values in memory. Private to this folder.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/read/read_context.h"

namespace quorate::mvcc {

// Reads all records in slices and keeps the first bytes of each value, as many as fit; those whose first
// bytes are equal are told apart by the next ones in another round. Equal values are recognised by a hash of
// what was not kept, and stay in the order of their keys. 24 bytes a key, and 1 MiB (or 12 bytes a key).
// [loop]; sorts on Lane::kBulk.
class ValueOrder : public std::enable_shared_from_this<ValueOrder> {
 public:
  using Done = UniqueFunction<void(ReadError, const std::string& text)>;

  // Of the keys as a read at `position` sees them, which the caller keeps from being compacted. Only the
  // first `limit` need be in order; 0: all. Once `wanted` says no, `done` is let go of.
  ValueOrder(ReadContext* store, Revision position, bool descend, uint64_t limit,
             UniqueFunction<bool()> wanted)
      : store_(*store),
        position_(position),
        descend_(descend),
        limit_(limit == 0 ? UINT64_MAX : limit),
        wanted_(std::move(wanted)) {}

  void reserve(size_t keys) { items_.reserve(keys); }
  // In the order of the keys.
  void add(KeyEntry* entry) { items_.push_back({entry, 0, static_cast<uint32_t>(items_.size()), 0}); }
  void start(Done done);

  size_t size() const { return items_.size(); }
  KeyEntry* operator[](size_t i) const { return items_[i].entry; }

 private:
  struct Item {
    KeyEntry* entry;
    uint64_t rest;   // hash of the value behind its head
    uint32_t order;  // among the keys
    uint32_t slot;   // of its head
  };
  struct Group {  // of items_: equal up to offset_
    size_t begin, end;
  };

  void round();
  void read();
  void arrived(const Fetched& fetched);
  void keep_head(Item& item, std::string_view value);
  std::string_view head(const Item& item) const;
  void sort();
  void sort_group(const Group& group, std::vector<Group>* next);
  void finish(ReadError error, const std::string& text);

  ReadContext& store_;
  const Revision position_;
  const bool descend_;
  const uint64_t limit_;
  UniqueFunction<bool()> wanted_;
  Done done_;
  std::vector<Item> items_;
  std::vector<Group> groups_;  // ascending
  size_t group_ = 0, at_ = 0;  // the next item to read
  size_t reading_ = 0;         // items that are being read
  uint32_t slots_ = 0;
  uint64_t offset_ = 0;  // in the values
  uint64_t width_ = 0;   // of a head
  std::vector<char> heads_;
};

}  // namespace quorate::mvcc
