#include "base/block_pool.h"

#include <gtest/gtest.h>

#include <cstring>
#include <random>
#include <string>
#include <unordered_map>
#include <vector>

namespace quorate::test {
namespace {

// 100,000 steps, two of three a new object up to step 50,000 and one of three after it; every object is
// filled, and has kept its bytes when it goes.
TEST(BlockPool, ObjectsDoNotTouchEachOther) {
  constexpr uint64_t kSeed = 1001;
  SCOPED_TRACE("seed " + std::to_string(kSeed));
  std::mt19937_64 random(kSeed);
  for (size_t size : {8u, 40u, 112u, 512u}) {
    BlockPool pool;
    std::vector<std::pair<unsigned char*, unsigned char>> objects;
    auto drop = [&](size_t at) {
      auto [object, filled] = objects[at];
      for (size_t i = 0; i < size; ++i) ASSERT_EQ(object[i], filled) << size;
      pool.give(object, size);
      objects[at] = objects.back();
      objects.pop_back();
    };
    for (int step = 0; step < 100'000; ++step) {
      const bool grows = random() % 3 < (step < 50'000 ? 2u : 1u);
      if (grows || objects.empty()) {
        auto* object = static_cast<unsigned char*>(pool.take(size));
        EXPECT_EQ(reinterpret_cast<uintptr_t>(object) % BlockPool::kGrain, 0u);
        const auto fill = static_cast<unsigned char>(random());
        std::memset(object, fill, size);
        objects.emplace_back(object, fill);
      } else {
        drop(random() % objects.size());
      }
    }
    while (!objects.empty()) drop(objects.size() - 1);
  }
}

TEST(BlockPool, GivesBlocksBackButForTheLast) {
  BlockPool pool;
  std::vector<void*> objects;
  for (int i = 0; i < 10'000; ++i) objects.push_back(pool.take(112));
  EXPECT_GE(pool.blocks(), 10'000u * 112 / BlockPool::kBlock);
  EXPECT_LE(pool.blocks(), 10'000u * 112 / BlockPool::kBlock + 2);
  for (void* object : objects) pool.give(object, 112);
  EXPECT_EQ(pool.blocks(), 1u);
}

TEST(BlockPool, HoldsTheNodesOfAContainer) {
  using Value = std::pair<const int, std::string>;
  BlockPool pool;
  std::unordered_map<int, std::string, std::hash<int>, std::equal_to<>, PoolAllocator<Value>> map{
      PoolAllocator<Value>(&pool)};
  for (int i = 0; i < 10'000; ++i) map[i] = std::to_string(i);
  for (int i = 0; i < 10'000; i += 2) map.erase(i);
  EXPECT_EQ(map.size(), 5'000u);
  for (const auto& [key, value] : map) EXPECT_EQ(value, std::to_string(key));
}

}  // namespace
}  // namespace quorate::test
