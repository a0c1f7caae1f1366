// A snapshot as a stream of chunks: everything that an engine holds for the store, in a form that no engine
// knows and every engine takes. docs/formats.md has every byte.
//
//   head: the store's state, the members │ entries │ entries │ ... │ end: counts
//
// Each chunk carries its checksum, the stream that it belongs to and its number in it, so that a damaged,
// lost, repeated or foreign one is noticed at once; each entry in it keeps the checksum that the store gave
// it when it was written; and the end vouches for the whole.
//
// What is read here is untrusted: lengths are checked against what is there before anything is allocated.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "mvcc/records.h"
#include "quorate/plugin/base.h"

namespace quorate::snapshot {

inline constexpr uint8_t kStreamVersion = 1;
inline constexpr uint64_t kHeaderBytes = 24;
inline constexpr uint64_t kMaxChunkBytes = 1 << 20;
inline constexpr uint64_t kMinChunkBytes = 1 << 10;
// Of one value, which may be longer than a chunk: more than any request that a member can be set to take.
inline constexpr uint64_t kMaxValueBytes = 1ull << 30;
inline constexpr uint64_t kMaxMembersBytes = 256 << 10;  // wal::kMaxBlobBytes

enum class ChunkKind : uint8_t { kHead = 1, kEntries = 2, kEnd = 3 };

struct Head {
  mvcc::State state;
  std::string members;  // as the log's Base has them
};

struct Totals {
  std::array<uint64_t, mvcc::kKeyspaces> entries{};
  friend bool operator==(const Totals&, const Totals&) = default;
};

// An opened chunk; `body` is a view into its bytes.
struct Chunk {
  ChunkKind kind = ChunkKind::kHead;
  uint64_t stream = 0;
  uint64_t number = 0;
  plugin::ByteView body;
};
// Errors: corruption, incompatible (a later version).
plugin::Status open_chunk(plugin::ByteView bytes, Chunk* out);
plugin::Status read_head(plugin::ByteView body, Head* out);
plugin::Status read_totals(plugin::ByteView body, Totals* out);

// One chunk in the making [serial].
class ChunkWriter {
 public:
  ChunkWriter(ChunkKind kind, uint64_t stream, uint64_t number, uint64_t capacity);
  uint64_t room() const { return static_cast<uint64_t>(end_ - next_); }
  bool empty() const { return next_ == begin_ + kHeaderBytes; }
  // REQUIRES of both: room.
  void varint(uint64_t v);
  void append(plugin::ByteView bytes);
  plugin::Buffer finish();

 private:
  plugin::Buffer buffer_;
  uint8_t* begin_ = nullptr;
  uint8_t* next_ = nullptr;
  uint8_t* end_ = nullptr;
};
plugin::Buffer write_head(uint64_t stream, const Head& head);
plugin::Buffer write_end(uint64_t stream, uint64_t number, const Totals& totals);

// One entry of a chunk's body, or a part of one whose value is too long for a chunk:
//   varint keyspace * 2 + is_part | varint key's size | key | varint value's size |
//   of a part: varint offset, varint size | bytes
struct EntryPart {
  uint32_t keyspace = 0;
  plugin::ByteView key;
  uint64_t value_size = 0;
  uint64_t offset = 0;
  plugin::ByteView bytes;
  bool is_whole() const { return bytes.size == value_size; }
};
// Takes the next one off `body`. False: it is malformed.
bool next_entry(plugin::ByteView* body, EntryPart* out);
uint64_t head_size(const EntryPart& entry, bool is_part);  // of what stands before the bytes, at most
void write_entry(const EntryPart& entry, bool is_part, ChunkWriter* out);

}  // namespace quorate::snapshot
