// Memory of the runs: operator new and delete for one thread and many small blocks. A run takes half a
// million of them for each virtual minute, and the C library's malloc took a tenth of the processor's time. A
// block that is given back is the next one of its size to be handed out; one that is given back twice ends
// the process.
//
// Sanitizers have their own, which find more.
#include "system/sim/heap.h"

#include <malloc.h>
#include <sys/mman.h>

#include <atomic>
#include <bit>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <new>
#include <utility>

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)

namespace {

constexpr size_t kStep = 16;  // between small sizes; what operator new aligns to
constexpr size_t kSmall = 1024;
constexpr size_t kLargest = 16 << 10;
constexpr size_t kSizes = 1 + kSmall / kStep + 4;  // above kSmall each is twice the one before
constexpr size_t kSlab = 64 << 10;                 // holds blocks of one size
constexpr size_t kSlabs = 4096;                    // what does not fit comes from malloc
constexpr size_t kHugePage = 2 << 20;

struct Block {
  Block* next;
  uintptr_t mark;  // its address and kGone, while nobody has it
};
constexpr uintptr_t kGone = 0x5bd1e995a7c3f12d;

struct Size {
  Block* returned = nullptr;
  char* fresh = nullptr;  // never handed out yet, up to:
  char* end = nullptr;
};

constinit thread_local Size sizes[kSizes];
alignas(kStep) char region[kSlabs * kSlab];  // takes memory where it is used
std::atomic<size_t> slabs_taken{0};
uint8_t size_of_slab[kSlabs];

size_t number_of(size_t bytes) {
  if (bytes > kSmall) return kSmall / kStep + static_cast<size_t>(std::bit_width((bytes - 1) / kSmall));
  return bytes == 0 ? 1 : (bytes + kStep - 1) / kStep;
}
size_t bytes_of(size_t number) {
  return number <= kSmall / kStep ? number * kStep : kSmall << (number - kSmall / kStep);
}

// Each run begins with little memory, and a page fault for every 4 KiB of it is a part of what it costs. What
// malloc got it keeps, too.
void avoid_page_faults() {
  constexpr int kNever = 1 << 30;
  (void)mallopt(M_MMAP_THRESHOLD, kNever);
  (void)mallopt(M_TRIM_THRESHOLD, kNever);
  const uintptr_t first = (reinterpret_cast<uintptr_t>(region) + kHugePage - 1) / kHugePage * kHugePage;
  (void)madvise(reinterpret_cast<void*>(first), sizeof region - kHugePage, MADV_HUGEPAGE);
}

bool refill(Size* size, size_t number) {
  const size_t slab = slabs_taken < kSlabs ? slabs_taken++ : kSlabs;
  if (slab >= kSlabs) return false;
  if (slab == 0) avoid_page_faults();
  size_of_slab[slab] = static_cast<uint8_t>(number);
  size->fresh = region + slab * kSlab;
  size->end = size->fresh + kSlab / bytes_of(number) * bytes_of(number);
  return true;
}

void* from_malloc(size_t bytes) {
  if (void* memory = std::malloc(bytes)) return memory;
  throw std::bad_alloc();
}

}  // namespace

void* operator new(size_t bytes) {
  ++quorate::sim::allocated.blocks;
  quorate::sim::allocated.bytes += bytes;
  if (bytes > kLargest) return from_malloc(bytes);
  const size_t number = number_of(bytes);
  Size& size = sizes[number];
  if (Block* block = size.returned) {
    size.returned = block->next;
    block->mark = 0;
    return block;
  }
  if (size.fresh == size.end && !refill(&size, number)) return from_malloc(bytes);
  return std::exchange(size.fresh, size.fresh + bytes_of(number));
}

void operator delete(void* memory) noexcept {
  const size_t at = reinterpret_cast<uintptr_t>(memory) - reinterpret_cast<uintptr_t>(region);
  if (at >= sizeof region) return std::free(memory);
  Size& size = sizes[size_of_slab[at / kSlab]];
  auto* block = static_cast<Block*>(memory);
  const uintptr_t mark = reinterpret_cast<uintptr_t>(block) ^ kGone;
  if (block->mark == mark) {
    std::fputs("memory was given back twice\n", stderr);
    std::abort();
  }
  *block = {size.returned, mark};
  size.returned = block;
}
void operator delete(void* memory, size_t) noexcept { operator delete(memory); }

#endif
