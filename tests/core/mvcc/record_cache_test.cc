// Records that the cache shares with the engine's writer. (The cache within a store: store_model_test.cc.)
#include "mvcc/record_cache.h"

#include <gtest/gtest.h>

#include <cstring>
#include <set>
#include <string>

namespace quorate::mvcc {

thread_local bool refuse_munmap = false;
int real_munmap(void* address, size_t size) asm("__real_munmap");
int wrapped_munmap(void* address, size_t size) asm("__wrap_munmap");
int wrapped_munmap(void* address, size_t size) { return refuse_munmap ? -1 : real_munmap(address, size); }

namespace {

// With pages of 16 or 64 KiB, munmap refuses most multiples of 4 KiB. The rest of the slab must not leak.
TEST(RecordCache, ASlabThatCannotBeShortenedKeepsItsSize) {
  for (const bool refused : {false, true}) {
    RecordCache cache(1 << 24), other(1 << 24);
    const std::string record((64 << 10) - 100, 'r');
    other.add({record.data(), record.size()});
    const uint64_t whole = other.bytes();
    refuse_munmap = refused;
    cache.take_over(other);
    refuse_munmap = false;
    EXPECT_EQ(cache.bytes(), refused ? whole : 64 << 10);
  }
}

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

TEST(RecordCache, EvictedSlabsAreFilledAgainUnlessTheyAreInUse) {
  constexpr uint64_t kSlab = 64 << 10;
  RecordCache cache(16 * kSlab);
  const RecordCache::Room kept = cache.make_room(100);
  std::memset(kept.bytes, 'k', 100);
  const std::string pinned(kSlab, 'p'), other(kSlab, 'o');
  const uint8_t* view = cache.find(cache.add({pinned.data(), pinned.size()}));
  {
    RecordCache::Pin pin(cache);
    for (int i = 0; i < 20; ++i) cache.add({other.data(), other.size()});
    EXPECT_EQ(std::string(view, view + kSlab), pinned);
  }
  std::set<const uint8_t*> addresses;
  for (int i = 0; i < 100; ++i) addresses.insert(cache.find(cache.add({other.data(), other.size()})));
  EXPECT_LE(addresses.size(), 18u);
  EXPECT_EQ(std::string(kept.bytes, kept.bytes + 100), std::string(100, 'k'));
}

TEST(RecordCache, AFullCacheAdmitsFewPartsOfLongRanges) {
  RecordCache cache(1 << 20);
  const auto admitted = [&cache] {
    int count = 0;
    for (int i = 0; i < 800; ++i) count += cache.admits_scanned() ? 1 : 0;
    return count;
  };
  EXPECT_EQ(admitted(), 800);
  const std::string record(10'000, 'r');
  for (int i = 0; i < 200; ++i) cache.add({record.data(), record.size()});
  EXPECT_NEAR(admitted(), 100, 10);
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
