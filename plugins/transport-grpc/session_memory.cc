#include "session_memory.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <cstring>

#include "quorate/plugin/prefetch.h"

namespace quorate::grpc {
namespace {

constexpr size_t kWholeFrame = 16u << 10;

SessionMemory& self(void* user) { return *static_cast<SessionMemory*>(user); }

uint64_t bits(size_t first, size_t count) { return ((uint64_t{1} << count) - 1) << first; }

}  // namespace

nghttp2_mem SessionMemory::allocator() {
  return {this, [](size_t size, void* user) { return self(user).allocate(size); },
          [](void* block, void* user) { self(user).free(block); },
          [](size_t count, size_t each, void* user) -> void* {
            size_t size = 0;
            void* block = __builtin_mul_overflow(count, each, &size) ? nullptr : self(user).allocate(size);
            return block == nullptr ? nullptr : std::memset(block, 0, size);
          },
          [](void* block, size_t size, void* user) { return self(user).reallocate(block, size); }};
}

void* SessionMemory::allocate(size_t size) {
  if (size > kSmall) return allocate_large(size);
  const size_t count = std::max<size_t>(1, (size + kCell - 1) / kCell);
  uint64_t fits = ~used_;  // cells from which on so many are free
  for (size_t i = 1; i < count; ++i) fits &= fits >> 1;
  if (fits == 0) return std::malloc(size);
  const auto first = static_cast<size_t>(std::countr_zero(fits));
  used_ |= bits(first, count);
  last_ |= bits(first + count - 1, 1);
  return cells_ + first * kCell;
}

// nghttp2 keeps room for a whole frame with every session, and few fill it. Memory that others have used
// before would count as if it were full: its pages are given back, and taken when something is written there.
void* SessionMemory::allocate_large(size_t size) {
  void* const block = std::malloc(size);
  if (block == nullptr) return nullptr;
  if (large_count_ == 0) session_size_ = static_cast<uint32_t>(size);
  const bool is_table = large_count_ != 0 && size < kWholeFrame;  // HPACK's are filled from their ends
  if (large_count_ < large_.size())
    large_[large_count_++] = static_cast<char*>(block) + (is_table ? size - 1 : 0);
  if (size < kWholeFrame) return block;
  const auto begin = reinterpret_cast<uintptr_t>(block);
  // The kernel rounds the length up to its own pages, which have 4, 16 or 64 KiB on arm64.
  const auto page = static_cast<uintptr_t>(getpagesize());
  const uintptr_t first = (begin + page - 1) / page * page, end = (begin + size) / page * page;
  if (first < end) madvise(reinterpret_cast<void*>(first), end - first, MADV_DONTNEED);
  return block;
}

void* SessionMemory::reallocate(void* block, size_t size) {
  if (block == nullptr) return allocate(size);
  const size_t first = cell_of(block);
  if (first >= kCells) return std::realloc(block, size);
  void* const moved = allocate(size);
  if (moved == nullptr) return nullptr;
  std::memcpy(moved, block, std::min(size, cells_from(first) * kCell));
  free(block);
  return moved;
}

void SessionMemory::free(void* block) {
  const size_t first = cell_of(block);
  if (first >= kCells) return std::free(block);
  const uint64_t own = bits(first, cells_from(first));
  used_ &= ~own;
  last_ &= ~own;
}

size_t SessionMemory::cell_of(const void* block) const {
  return (reinterpret_cast<uintptr_t>(block) - reinterpret_cast<uintptr_t>(cells_)) / kCell;
}

size_t SessionMemory::cells_from(size_t first) const {
  return static_cast<size_t>(std::countr_zero(last_ >> first)) + 1;
}

void SessionMemory::prefetch() const {
  for (const void* place : large_) plugin::prefetch(place, 1);
  plugin::prefetch(large_[0], session_size_);
  plugin::prefetch(cells_, sizeof cells_);
}

}  // namespace quorate::grpc
