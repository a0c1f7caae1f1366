#include "mvcc/write_batch.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"

namespace quorate::mvcc {
namespace {
constexpr uint64_t kFirstChunk = 2u << 10;
constexpr uint64_t kChunk = 64u << 10;
}  // namespace

uint8_t* WriteBatch::allocate(size_t size) {
  if (size > chunk_left_) {
    if (size >= kChunk) {  // by itself: what is left of the present chunk serves on
      bytes_ += size;
      payload_ += size;
      return chunks_.emplace_back(std::make_unique_for_overwrite<uint8_t[]>(size)).get();
    }
    // They grow with the batch: where little is written, hundreds of small ones are kept until the engine has
    // synced them.
    const size_t chunk = std::max<size_t>(size, std::clamp(chunk_bytes_, kFirstChunk, kChunk));
    chunks_.push_back(std::make_unique_for_overwrite<uint8_t[]>(chunk));
    chunk_at_ = chunks_.back().get();
    chunk_left_ = chunk;
    chunk_bytes_ += chunk;
    bytes_ += chunk;
  }
  uint8_t* memory = chunk_at_;
  chunk_at_ += size;
  chunk_left_ -= size;
  payload_ += size;
  return memory;
}

plugin::ByteView WriteBatch::copy(plugin::ByteView bytes) {
  uint8_t* to = allocate(bytes.size);
  if (bytes.size != 0) std::memcpy(to, bytes.data, bytes.size);
  return {to, bytes.size};
}

uint8_t* WriteBatch::add_record(Revision revision, bool tombstone, size_t size) {
  uint8_t* data = allocate(size + kChecksumSize);
  list_record(revision, tombstone, size, data);
  return data;
}

void WriteBatch::add_record(Revision revision, size_t size, uint8_t* data,
                            std::shared_ptr<const void> owner) {
  if (owners_.empty() || owners_.back() != owner) owners_.push_back(std::move(owner));
  bytes_ += size + kChecksumSize;
  payload_ += size + kChecksumSize;
  list_record(revision, false, size, data);
}

void WriteBatch::list_record(Revision revision, bool tombstone, size_t size, uint8_t* data) {
  RecordKey key(revision, tombstone);
  plugin::ByteView key_bytes = copy(key.view());
  operations_.push_back({plugin::WriteKind::kPut, kRecordsKeyspace, key_bytes, {data, size + kChecksumSize}});
  QUORATE_ASSERT(records_.empty() || records_.back().revision < revision, "records come in revision order");
  records_.push_back({revision, data, static_cast<uint32_t>(size), tombstone});
  bytes_ += sizeof(plugin::WriteOp) + sizeof(Kept);
}

void WriteBatch::seal_record() {
  const Kept& last = records_.back();
  const plugin::WriteOp& op = operations_.back();
  store_checksum(record_checksum(op.key, last.record()), const_cast<uint8_t*>(last.data) + last.size);
}

// As a removal and a put: whoever counts what the engine holds sees that it stays the same.
void WriteBatch::rewrite_record(Revision revision, bool tombstone, plugin::ByteView record) {
  const RecordKey key(revision, tombstone);
  remove_record(key);
  uint8_t* data = allocate(record.size + kChecksumSize);
  std::memcpy(data, record.data, record.size);
  const plugin::ByteView name = operations_.back().key;
  store_checksum(record_checksum(name, record), data + record.size);
  operations_.push_back(
      {plugin::WriteKind::kPut, kRecordsKeyspace, name, {data, record.size + kChecksumSize}});
  bytes_ += sizeof(plugin::WriteOp);
}

void WriteBatch::remove_record(const RecordKey& key) {
  operations_.push_back({plugin::WriteKind::kDelete, kRecordsKeyspace, copy(key.view()), {}});
  bytes_ += sizeof(plugin::WriteOp);
}

void WriteBatch::put_meta(std::string_view engine_key, std::string_view value) {
  plugin::ByteView key = copy(as_bytes(engine_key));
  operations_.push_back({plugin::WriteKind::kPut, kMetaKeyspace, key, copy(as_bytes(value))});
  bytes_ += sizeof(plugin::WriteOp);
}

void WriteBatch::remove_meta(std::string_view engine_key) {
  operations_.push_back({plugin::WriteKind::kDelete, kMetaKeyspace, copy(as_bytes(engine_key)), {}});
  bytes_ += sizeof(plugin::WriteOp);
}

bool WriteBatch::find(Revision revision, plugin::ByteView* record) const {
  auto at = std::lower_bound(records_.begin(), records_.end(), revision,
                             [](const Kept& kept, Revision r) { return kept.revision < r; });
  if (at == records_.end() || at->revision != revision) return false;
  *record = at->record();
  return true;
}

}  // namespace quorate::mvcc
