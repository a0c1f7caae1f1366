// Records that the cache shares with the engine's writer. (The cache within a store: store_model_test.cc.)
#include "mvcc/record_cache.h"

#include <gtest/gtest.h>

#include <cstring>
#include <set>
#include <string>

namespace quorate::mvcc {
namespace {

// A trickle of writes, between two of which reads fill the whole cache.
TEST(RecordCache, NewRecordsOutliveTheirEvictionAndKeepLittleElse) {
  constexpr uint64_t kBudget = 1 << 20, kSize = 100;
  RecordCache cache(kBudget);
  const std::string read(10'000, 'r');
  std::vector<RecordCache::Room> rooms;
  std::set<const void*> slabs;
  for (int i = 0; i < 50; ++i) {
    const RecordCache::Room& room = rooms.emplace_back(cache.make_room(kSize));
    ASSERT_NE(room.bytes, nullptr);
    std::memset(room.bytes, i, kSize);
    EXPECT_EQ(cache.find(room.ref), room.bytes);
    EXPECT_LE(cache.bytes(), kBudget);
    slabs.insert(room.slab.get());
    for (uint64_t n = 0; n < 2 * kBudget; n += read.size()) cache.add({read.data(), read.size()});
    EXPECT_EQ(cache.find(room.ref), nullptr);
  }
  EXPECT_EQ(slabs.size(), 1u);
  for (size_t i = 0; i < rooms.size(); ++i)
    EXPECT_EQ(std::string(rooms[i].bytes, rooms[i].bytes + kSize), std::string(kSize, static_cast<char>(i)));
}

TEST(RecordCache, ASlabGoesWhenMostOfItIsDiscarded) {
  constexpr uint64_t kSlab = 64 << 10, kPerSlab = 16;
  RecordCache cache(16 * kSlab);
  const std::string record(kSlab / kPerSlab, 'r');
  std::vector<CacheRef> refs(3 * kPerSlab);
  for (CacheRef& ref : refs) ref = cache.add({record.data(), record.size()});
  for (uint64_t i = 0; i < 13; ++i) cache.discard(refs[kPerSlab + i], record.size());
  EXPECT_EQ(cache.bytes(), 3 * kSlab);
  cache.discard(refs[kPerSlab + 13], record.size());
  EXPECT_EQ(cache.bytes(), 2 * kSlab);
  for (uint64_t i = 0; i < refs.size(); ++i)
    EXPECT_EQ(cache.find(refs[i]) == nullptr, i / kPerSlab == 1) << i;
  // Eviction passes the gap, and old references stay stale.
  for (uint64_t i = 0; i < 40 * kPerSlab; ++i)
    ASSERT_NE(cache.find(cache.add({record.data(), record.size()})), nullptr);
  EXPECT_EQ(cache.bytes(), 16 * kSlab);
  for (CacheRef ref : refs) EXPECT_EQ(cache.find(ref), nullptr);
}

}  // namespace
}  // namespace quorate::mvcc
