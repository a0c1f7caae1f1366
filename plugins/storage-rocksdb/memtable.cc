#include "memtable.h"

#include <endian.h>

#include <algorithm>
#include <cstring>

namespace quorate::rocks {
namespace {

using rocksdb::MemTableRep;
using rocksdb::Slice;

// Keys ascend, and the sequence numbers of each descend. An entry begins with a varint of its length, the
// key, and eight bytes of sequence number and type; memtablerep.h calls that format frozen.
class Order final : public MemTableRep::KeyComparator {
 public:
  Slice decode_key(const char* entry) const override { return key_of(entry); }
  int operator()(const char* a, const char* b) const override { return compare(key_of(a), key_of(b)); }
  int operator()(const char* a, const Slice& b) const override { return compare(key_of(a), b); }

 private:
  static constexpr size_t kTrailer = 8, kWord = 8;

  // Not GetLengthPrefixedSlice(): the header declares it, but not every build of RocksDB exports it.
  static Slice key_of(const char* entry) {
    size_t length = 0;
    for (unsigned shift = 0;; shift += 7) {
      const auto byte = static_cast<uint8_t>(*entry++);
      length |= size_t{byte & 0x7fu} << shift;
      if (byte < 0x80) return {entry, length};
    }
  }
  static uint64_t word_at(const char* bytes) {
    uint64_t word = 0;
    std::memcpy(&word, bytes, kWord);
    return word;
  }
  static int order(uint64_t a, uint64_t b) { return int{a > b} - int{a < b}; }

  // By words: the trailer is there to be read, where the last of them reaches beyond a key.
  static int compare(const Slice& a, const Slice& b) {
    const size_t of_a = a.size() - kTrailer, of_b = b.size() - kTrailer, common = std::min(of_a, of_b);
    for (size_t at = 0; at < common; at += kWord) {
      const size_t beyond = 8 * (kWord - std::min(common - at, kWord));  // bits
      const uint64_t x = be64toh(word_at(a.data() + at)) >> beyond,
                     y = be64toh(word_at(b.data() + at)) >> beyond;
      if (x != y) return order(x, y);
    }
    if (of_a != of_b) return order(of_a, of_b);
    return order(le64toh(word_at(b.data() + of_b)) >> 8, le64toh(word_at(a.data() + of_a)) >> 8);
  }
};

class Factory final : public rocksdb::SkipListFactory {
 public:
  using SkipListFactory::CreateMemTableRep;
  MemTableRep* CreateMemTableRep(const MemTableRep::KeyComparator&, rocksdb::Allocator* allocator,
                                 const rocksdb::SliceTransform* prefix, rocksdb::Logger* log) override {
    return SkipListFactory::CreateMemTableRep(order_, allocator, prefix, log);
  }

 private:
  const Order order_;  // the options of a family outlive its memtables
};

}  // namespace

std::shared_ptr<rocksdb::MemTableRepFactory> make_memtable_factory() { return std::make_shared<Factory>(); }

}  // namespace quorate::rocks
