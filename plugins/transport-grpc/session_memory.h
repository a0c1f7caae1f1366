// The allocator of one nghttp2 session, which keeps that session's state together.
//
// nghttp2 has some thirty small blocks for a connection (two or three for each field that HPACK remembers)
// and makes six more for each call. With hundreds of connections none is in the processor's cache when its
// turn comes, and from malloc each would lie in a page of its own. Here they lie side by side, as far as
// there is room, and can be asked for at once.
//
// [loop]
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstddef>
#include <cstdint>

namespace quorate::grpc {

class SessionMemory {
 public:
  SessionMemory() = default;
  SessionMemory(const SessionMemory&) = delete;
  SessionMemory& operator=(const SessionMemory&) = delete;

  // For nghttp2_session_*_new3, which copies it. This object must outlive the session.
  nghttp2_mem allocator();
  // What every call uses of it.
  void prefetch() const;

 private:
  static constexpr size_t kCell = 32, kCells = 64;
  static constexpr size_t kSmall = 8 * kCell;  // bytes of the largest block that is made of cells

  void* allocate(size_t size);
  void* allocate_large(size_t size);
  void* reallocate(void* block, size_t size);
  void free(void* block);
  // kCells or more: it is malloc's.
  size_t cell_of(const void* block) const;
  size_t cells_from(size_t first) const;

  uint64_t used_ = 0;  // a bit for each cell
  uint64_t last_ = 0;  // and for those with which a block ends
  // Where the first large blocks are used: the session itself, then its tables. One that has moved is a
  // wasted hint, no more.
  std::array<const void*, 5> large_{};
  uint32_t large_count_ = 0;
  uint32_t session_size_ = 0;
  alignas(std::max_align_t) std::byte cells_[kCells * kCell];
};

}  // namespace quorate::grpc
