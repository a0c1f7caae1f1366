// The allocator that transport-grpc gives to nghttp2.
#include "transport-grpc/session_memory.h"

#include <gtest/gtest.h>

#include <cstring>
#include <random>
#include <string>
#include <vector>

namespace quorate::grpc {

// Set while a test plays a kernel with pages of that size.
thread_local size_t played_page = 0;
thread_local std::vector<std::pair<uintptr_t, size_t>> advised;

int real_getpagesize() asm("__real_getpagesize");
int wrapped_getpagesize() asm("__wrap_getpagesize");
int wrapped_getpagesize() { return played_page != 0 ? static_cast<int>(played_page) : real_getpagesize(); }

int real_madvise(void* address, size_t size, int advice) asm("__real_madvise");
int wrapped_madvise(void* address, size_t size, int advice) asm("__wrap_madvise");
int wrapped_madvise(void* address, size_t size, int advice) {
  if (played_page == 0) return real_madvise(address, size, advice);
  advised.emplace_back(reinterpret_cast<uintptr_t>(address), size);
  return 0;
}

namespace {

class SessionMemoryTest : public testing::Test {
 protected:
  bool is_inside(const void* block) const {
    return reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(&memory_) < sizeof memory_;
  }
  // Bytes that it has for small blocks.
  size_t room() {
    std::vector<void*> blocks;
    do blocks.push_back(m_.malloc(32, user_));
    while (is_inside(blocks.back()));
    for (void* block : blocks) m_.free(block, user_);
    return 32 * (blocks.size() - 1);
  }
  SessionMemory memory_;
  const nghttp2_mem m_ = memory_.allocator();
  void* const user_ = m_.mem_user_data;
};

// The kernel rounds a length up to whole pages, and would zero the block's neighbours.
TEST_F(SessionMemoryTest, OnlyWholePagesInsideABlockAreGivenBack) {
  for (const size_t page : {4u << 10, 16u << 10, 64u << 10}) {
    for (size_t size = 16u << 10; size < 200'000; size += 9000) {
      advised.clear();
      played_page = page;
      void* const block = m_.malloc(size, user_);
      played_page = 0;
      const auto begin = reinterpret_cast<uintptr_t>(block);
      EXPECT_TRUE(size < 2 * page || !advised.empty()) << page << " " << size;
      for (const auto& [first, length] : advised) {
        EXPECT_TRUE(first % page == 0 && length % page == 0) << page << " " << size;
        EXPECT_TRUE(first >= begin && length <= size && first + length <= begin + size)
            << page << " " << size;
      }
      m_.free(block, user_);
    }
  }
}

// Thirty places; each step frees, grows, shrinks or fills one, all equally likely. Sizes are 1 to 300 bytes,
// and one in fifty up to 20,000: together more than the cells hold about half of the time.
TEST_F(SessionMemoryTest, BlocksKeepTheirBytesAndAllRoomComesBack) {
  constexpr uint64_t kSeed = 1;
  SCOPED_TRACE("seed " + std::to_string(kSeed));
  std::mt19937_64 random(kSeed);
  const size_t before = room();
  EXPECT_GE(before, 1024u);
  std::vector<std::pair<void*, std::string>> places(30);
  for (int step = 0; step < 100'000; ++step) {
    auto& [block, bytes] = places[random() % places.size()];
    const size_t size = 1 + random() % (random() % 50 == 0 ? 20'000 : 300);
    ASSERT_EQ(std::string_view(static_cast<char*>(block), bytes.size()), bytes) << "step " << step;
    const uint64_t what = random() % 4;
    if (what < 2) {
      m_.free(std::exchange(block, nullptr), user_);
      bytes.assign(what == 0 ? 0 : size, '\0');
      if (what == 0) continue;
      block = m_.calloc(size, 1, user_);
    } else {
      block = m_.realloc(block, size, user_);
      bytes.resize(std::min(size, bytes.size()));
    }
    ASSERT_EQ(std::string_view(static_cast<char*>(block), bytes.size()), bytes) << "step " << step;
    ASSERT_EQ(reinterpret_cast<uintptr_t>(block) % alignof(std::max_align_t), 0u);
    bytes.assign(size, static_cast<char>(step));
    std::memcpy(block, bytes.data(), size);
  }
  for (auto& [block, bytes] : places) m_.free(block, user_);
  EXPECT_EQ(room(), before);
}

TEST_F(SessionMemoryTest, ASizeThatOverflowsIsRefused) {
  EXPECT_EQ(m_.calloc(SIZE_MAX / 2 + 2, 2, user_), nullptr);
}

}  // namespace
}  // namespace quorate::grpc
