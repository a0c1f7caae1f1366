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

}  // namespace
}  // namespace quorate::mvcc
