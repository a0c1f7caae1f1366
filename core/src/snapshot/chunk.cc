#include "snapshot/chunk.h"

#include <cstring>

#include "base/assert.h"
#include "base/crc32c.h"
#include "wire/primitive.h"

namespace quorate::snapshot {
namespace {

using mvcc::State;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr uint64_t kTotalsBytes = 8 * mvcc::kKeyspaces + 4;  // the last four are unused
constexpr uint64_t kLongestVarint = 10;

template <typename T>
T load(const uint8_t* p) {
  T v;
  std::memcpy(&v, p, sizeof v);
  return v;
}
template <typename T>
void store(T v, uint8_t* p) {
  std::memcpy(p, &v, sizeof v);
}

Status damaged(const std::string& text) { return Status(Code::kCorruption, "the snapshot's " + text); }

}  // namespace

Status open_chunk(ByteView bytes, Chunk* out) {
  if (bytes.size < kHeaderBytes || bytes.size > kMaxChunkBytes)
    return damaged("chunk has " + std::to_string(bytes.size) + " bytes");
  if (load<uint32_t>(bytes.data) != crc32c(bytes.data + 4, bytes.size - 4))
    return damaged("chunk fails its checksum");
  if (bytes.data[4] != kStreamVersion)
    return Status(Code::kIncompatible, "the snapshot is of version " + std::to_string(bytes.data[4]) +
                                           ", and this program reads version " +
                                           std::to_string(kStreamVersion));
  const uint8_t kind = bytes.data[5];
  if (kind < static_cast<uint8_t>(ChunkKind::kHead) || kind > static_cast<uint8_t>(ChunkKind::kEnd))
    return damaged("chunk is of the unknown kind " + std::to_string(kind));
  out->kind = static_cast<ChunkKind>(kind);
  out->stream = load<uint64_t>(bytes.data + 8);
  out->number = load<uint64_t>(bytes.data + 16);
  out->body = {bytes.data + kHeaderBytes, bytes.size - kHeaderBytes};
  return {};
}

Status read_head(ByteView body, Head* out) {
  const size_t state = State::encoded_size(body);  // 0: decode() says what is wrong
  if (body.size < state || body.size - state > kMaxMembersBytes)
    return damaged("head has " + std::to_string(body.size) + " bytes");
  if (Status s = State::decode({body.data, state}, &out->state); !s.ok()) return s;
  if (out->state.has_partial_entry) return damaged("head describes a partly applied entry");
  out->members.assign(body.chars() + state, body.size - state);
  return {};
}

Status read_totals(ByteView body, Totals* out) {
  if (body.size != kTotalsBytes) return damaged("end has " + std::to_string(body.size) + " bytes");
  for (uint32_t i = 0; i < mvcc::kKeyspaces; ++i) out->entries[i] = load<uint64_t>(body.data + 8 * i);
  return {};
}

ChunkWriter::ChunkWriter(ChunkKind kind, uint64_t stream, uint64_t number, uint64_t capacity) {
  buffer_ = plugin::Buffer::allocate(capacity, &begin_);
  next_ = begin_ + kHeaderBytes;
  end_ = begin_ + capacity;
  std::memset(begin_, 0, kHeaderBytes);
  begin_[4] = kStreamVersion;
  begin_[5] = static_cast<uint8_t>(kind);
  store(stream, begin_ + 8);
  store(number, begin_ + 16);
}

void ChunkWriter::varint(uint64_t v) {
  QUORATE_ASSERT(room() >= wire::varint_size(v), "the chunk is full");
  next_ = wire::write_varint(next_, v);
}

void ChunkWriter::append(ByteView bytes) {
  QUORATE_ASSERT(room() >= bytes.size, "the chunk is full");
  if (bytes.size != 0) std::memcpy(next_, bytes.data, bytes.size);
  next_ += bytes.size;
}

plugin::Buffer ChunkWriter::finish() {
  const auto size = static_cast<uint64_t>(next_ - begin_);
  store(crc32c(begin_ + 4, size - 4), begin_);
  return buffer_.slice(0, size);
}

plugin::Buffer write_head(uint64_t stream, const Head& head) {
  QUORATE_ASSERT(head.members.size() <= kMaxMembersBytes, "more members than the log's Base can name");
  const std::string state = head.state.encode();
  ChunkWriter out(ChunkKind::kHead, stream, 0, kHeaderBytes + state.size() + head.members.size());
  out.append(as_bytes(state));
  out.append(as_bytes(head.members));
  return out.finish();
}

plugin::Buffer write_end(uint64_t stream, uint64_t number, const Totals& totals) {
  ChunkWriter out(ChunkKind::kEnd, stream, number, kHeaderBytes + kTotalsBytes);
  uint8_t body[kTotalsBytes] = {};
  for (uint32_t i = 0; i < mvcc::kKeyspaces; ++i) store(totals.entries[i], body + 8 * i);
  out.append({body, sizeof body});
  return out.finish();
}

bool next_entry(ByteView* body, EntryPart* out) {
  const uint8_t* p = body->data;
  const uint8_t* end = p + body->size;
  uint64_t tag = 0;
  uint64_t size = 0;
  *out = {};
  auto number = [&](uint64_t* into) { return (p = wire::read_varint(p, end, into)) != nullptr; };
  auto bytes = [&](uint64_t n, ByteView* into) {
    if (n > static_cast<uint64_t>(end - p)) return false;
    *into = {p, n};
    p += n;
    return true;
  };
  if (!number(&tag) || tag / 2 >= mvcc::kKeyspaces || !number(&size) || !bytes(size, &out->key)) return false;
  out->keyspace = static_cast<uint32_t>(tag / 2);
  if (!number(&out->value_size) || out->value_size > kMaxValueBytes) return false;
  size = out->value_size;
  if ((tag & 1) != 0 && (!number(&out->offset) || !number(&size))) return false;
  if (out->offset > out->value_size || size > out->value_size - out->offset || !bytes(size, &out->bytes))
    return false;
  *body = {p, static_cast<uint64_t>(end - p)};
  return true;
}

uint64_t head_size(const EntryPart& entry, bool is_part) {
  return wire::varint_size(entry.keyspace * 2) + wire::varint_size(entry.key.size) + entry.key.size +
         wire::varint_size(entry.value_size) + (is_part ? 2 * kLongestVarint : 0);
}

void write_entry(const EntryPart& entry, bool is_part, ChunkWriter* out) {
  out->varint(uint64_t{entry.keyspace} * 2 + (is_part ? 1 : 0));
  out->varint(entry.key.size);
  out->append(entry.key);
  out->varint(entry.value_size);
  if (is_part) {
    out->varint(entry.offset);
    out->varint(entry.bytes.size);
  }
  out->append(entry.bytes);
}

}  // namespace quorate::snapshot
