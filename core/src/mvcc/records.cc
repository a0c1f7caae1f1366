#include "mvcc/records.h"

#include <bit>
#include <boost/endian/conversion.hpp>
#include <cstring>

#include "base/crc32c.h"
#include "wire/primitive.h"

namespace quorate::mvcc {
namespace {

constexpr char kSeparator = '_';
constexpr char kTombstoneMark = 't';
constexpr uint32_t kStateFormat = 0x32545351;     // "QST2"
constexpr uint32_t kOldStateFormat = 0x31545351;  // "QST1": without contents
// "QST3". Releases that would leave index records stale do not know it, and refuse the engine.
constexpr uint32_t kIndexedStateFormat = 0x33545351;
// "QST4". Releases that would take the records of a partial entry for damage refuse the engine.
constexpr uint32_t kPartialStateFormat = 0x34545351;

// Field numbers of mvccpb.KeyValue (kv.proto).
enum Field : uint32_t { kKey = 1, kCreate = 2, kMod = 3, kVersion = 4, kValue = 5, kLease = 6 };

constexpr size_t kOldStateSize = 4 + 6 * 8 + kChecksumSize;
constexpr size_t kStateSize = kOldStateSize + 5 * 8;
constexpr size_t kIndexedStateSize = kStateSize + 8;
constexpr uint64_t kHasContents = 1, kIndexIsComplete = 2;  // the flags of QST3 and QST4
constexpr uint64_t kHasNoIndex = 4;                         // of QST4 only

static_assert(std::endian::native == std::endian::little);
uint8_t* store_le64(uint64_t v, uint8_t* into) {
  std::memcpy(into, &v, 8);
  return into + 8;
}
const uint8_t* load_le64(const uint8_t* from, uint64_t* v) {
  std::memcpy(v, from, 8);
  return from + 8;
}

using wire::varint_size;
size_t int_field_size(int64_t v) { return v == 0 ? 0 : 1 + varint_size(static_cast<uint64_t>(v)); }
size_t bytes_field_size(std::string_view v) { return v.empty() ? 0 : 1 + varint_size(v.size()) + v.size(); }

uint8_t* put_int(Field field, int64_t v, uint8_t* p) {
  if (v == 0) return p;
  *p++ = static_cast<uint8_t>(field << 3);
  return wire::write_varint(p, static_cast<uint64_t>(v));
}
uint8_t* put_bytes(Field field, std::string_view v, uint8_t* p) {
  if (v.empty()) return p;
  *p++ = static_cast<uint8_t>(field << 3 | 2);
  p = wire::write_varint(p, v.size());
  std::memcpy(p, v.data(), v.size());
  return p + v.size();
}

const uint8_t* read_int(const uint8_t* p, const uint8_t* end, int64_t* v) {
  return wire::read_varint(p, end, reinterpret_cast<uint64_t*>(v));
}

}  // namespace

RecordKey::RecordKey(Revision revision, bool tombstone)
    : size_(static_cast<uint8_t>(tombstone ? kTombstoneKeySize : kRevisionKeySize)) {
  boost::endian::store_big_u64(bytes_.data(), static_cast<uint64_t>(revision.main));
  bytes_[8] = kSeparator;
  boost::endian::store_big_u64(bytes_.data() + 9, static_cast<uint64_t>(revision.sub));
  if (tombstone) bytes_[kRevisionKeySize] = kTombstoneMark;
}

bool parse_record_key(plugin::ByteView key, Revision* revision, bool* tombstone) {
  if (key.size != kRevisionKeySize && key.size != kTombstoneKeySize) return false;
  *tombstone = key.size == kTombstoneKeySize;
  if (key.data[8] != kSeparator || (*tombstone && key.data[kRevisionKeySize] != kTombstoneMark)) return false;
  revision->main = static_cast<int64_t>(boost::endian::load_big_u64(key.data));
  revision->sub = static_cast<int64_t>(boost::endian::load_big_u64(key.data + 9));
  return revision->main > 0 && revision->sub >= 0 && revision->sub <= UINT32_MAX;
}

std::string describe(Revision revision) {
  return "revision " + std::to_string(revision.main) + "/" + std::to_string(revision.sub);
}

size_t encoded_size(const KeyValueView& kv) {
  return bytes_field_size(kv.key) + int_field_size(kv.create) + int_field_size(kv.mod) +
         int_field_size(kv.version) + bytes_field_size(kv.value) + int_field_size(kv.lease);
}

void encode(const KeyValueView& kv, uint8_t* p) {
  p = put_bytes(kKey, kv.key, p);
  p = put_int(kCreate, kv.create, p);
  p = put_int(kMod, kv.mod, p);
  p = put_int(kVersion, kv.version, p);
  p = put_bytes(kValue, kv.value, p);
  put_int(kLease, kv.lease, p);
}

plugin::Buffer encode(const KeyValueView& kv) {
  uint8_t* fill = nullptr;
  plugin::Buffer buffer = plugin::Buffer::allocate(encoded_size(kv), &fill);
  encode(kv, fill);
  return buffer;
}

bool decode(plugin::ByteView bytes, KeyValueView* kv) {
  *kv = {};
  const uint8_t* p = bytes.data;
  const uint8_t* end = p + bytes.size;
  while (p != end) {
    uint32_t tag = 0;
    p = wire::read_tag(p, end, &tag);
    if (p == nullptr) return false;
    // Groups are not skipped: no version of etcd has written one.
    p = tag == (kKey << 3 | 2)     ? wire::read_bytes(p, end, &kv->key)
        : tag == (kValue << 3 | 2) ? wire::read_bytes(p, end, &kv->value)
        : tag == kCreate << 3      ? read_int(p, end, &kv->create)
        : tag == kMod << 3         ? read_int(p, end, &kv->mod)
        : tag == kVersion << 3     ? read_int(p, end, &kv->version)
        : tag == kLease << 3       ? read_int(p, end, &kv->lease)
                                   : wire::skip_value(p, end, tag, 0);
    if (p == nullptr) return false;
  }
  return true;
}

std::string_view key_of(plugin::ByteView encoded) {
  std::string_view key;
  wire::read_bytes(encoded.data + 1, encoded.data + encoded.size, &key);
  return key;
}

uint32_t record_checksum(plugin::ByteView key, plugin::ByteView value) {
  return crc32c(value.data, value.size, crc32c(key.data, key.size));
}

void store_checksum(uint32_t checksum, uint8_t* into) { std::memcpy(into, &checksum, kChecksumSize); }

bool open_record(plugin::ByteView key, plugin::ByteView stored, plugin::ByteView* record) {
  if (stored.size < kChecksumSize) return false;
  *record = {stored.data, stored.size - kChecksumSize};
  uint32_t checksum = 0;
  std::memcpy(&checksum, stored.data + record->size, kChecksumSize);
  return checksum == record_checksum(key, *record);
}

std::string State::encode() const {
  const bool has_flags = index_records != IndexRecords::kNone || has_partial_entry;
  std::string out(has_flags ? kIndexedStateSize : contents ? kStateSize : kOldStateSize, '\0');
  auto* begin = reinterpret_cast<uint8_t*>(out.data());
  const uint32_t format = has_partial_entry ? kPartialStateFormat
                          : has_flags       ? kIndexedStateFormat
                          : contents        ? kStateFormat
                                            : kOldStateFormat;
  std::memcpy(begin, &format, 4);
  uint8_t* p = begin + 4;
  for (uint64_t v : {batch, applied.value, applied_term.value, static_cast<uint64_t>(revision),
                     static_cast<uint64_t>(compacted), state_hash})
    p = store_le64(v, p);
  if (contents || has_flags) {
    const Contents c = contents.value_or(Contents());
    for (uint64_t v : {c.records.count, c.records.mains, c.records.digest, c.meta.count, c.meta.digest})
      p = store_le64(v, p);
  }
  if (has_flags)
    p = store_le64((contents ? kHasContents : 0) |
                       (index_records == IndexRecords::kComplete ? kIndexIsComplete : 0) |
                       (index_records == IndexRecords::kNone ? kHasNoIndex : 0),
                   p);
  store_checksum(crc32c(begin, out.size() - kChecksumSize), p);
  return out;
}

size_t State::encoded_size(plugin::ByteView begin) {
  uint32_t format = 0;
  if (begin.size >= 4) std::memcpy(&format, begin.data, 4);
  if (format == kIndexedStateFormat || format == kPartialStateFormat) return kIndexedStateSize;
  return format == kStateFormat ? kStateSize : format == kOldStateFormat ? kOldStateSize : 0;
}

plugin::Status State::decode(plugin::ByteView bytes, State* out) {
  const size_t size = encoded_size(bytes);
  if (size == 0)
    return plugin::Status(plugin::Code::kIncompatible, "the engine's state record has an unknown format");
  uint32_t checksum = 0;
  if (bytes.size == size) std::memcpy(&checksum, bytes.data + size - kChecksumSize, kChecksumSize);
  if (bytes.size != size || checksum != crc32c(bytes.data, size - kChecksumSize))
    return plugin::Status(plugin::Code::kCorruption, "the engine's state record is damaged");
  uint64_t revision = 0;
  uint64_t compacted = 0;
  const uint8_t* p = load_le64(bytes.data + 4, &out->batch);
  p = load_le64(p, &out->applied.value);
  p = load_le64(p, &out->applied_term.value);
  p = load_le64(p, &revision);
  p = load_le64(p, &compacted);
  p = load_le64(p, &out->state_hash);
  out->contents.reset();
  if (size >= kStateSize) {
    Contents& c = out->contents.emplace();
    for (uint64_t* v : {&c.records.count, &c.records.mains, &c.records.digest, &c.meta.count, &c.meta.digest})
      p = load_le64(p, v);
  }
  out->index_records = IndexRecords::kNone;
  out->has_partial_entry = std::memcmp(bytes.data, &kPartialStateFormat, 4) == 0;
  if (size == kIndexedStateSize) {
    uint64_t flags = 0;
    load_le64(p, &flags);
    if ((flags & kHasContents) == 0) out->contents.reset();
    out->index_records = (flags & kIndexIsComplete) != 0 ? IndexRecords::kComplete : IndexRecords::kUnusable;
    if (out->has_partial_entry && (flags & kHasNoIndex) != 0) out->index_records = IndexRecords::kNone;
  }
  out->revision = static_cast<int64_t>(revision);
  out->compacted = static_cast<int64_t>(compacted);
  // A right checksum does not make it true: revisions are counted on from here.
  if (out->revision < 1 || out->revision > kMaxRevision || out->compacted < -1 ||
      out->compacted > out->revision)
    return plugin::Status(plugin::Code::kCorruption, "the engine's state record is inconsistent: revision " +
                                                         std::to_string(out->revision) + ", compacted " +
                                                         std::to_string(out->compacted));
  return {};
}

}  // namespace quorate::mvcc
