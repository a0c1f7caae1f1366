#include "lease/checkpoint.h"

#include "api/ids.h"
#include "base/numbers.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::lease {
namespace {

enum Field : uint32_t { kId = 1, kRemaining = 2, kSince = 3 };
constexpr uint32_t kCheckpoints = 1;

void write_fields(const Checkpoint& checkpoint, wire::Writer& out) {
  out.varint_field(kRemaining, static_cast<uint64_t>(checkpoint.remaining_seconds));
  out.varint_field(kSince, checkpoint.since);
}

bool read_fields(std::string_view bytes, Checkpoint* out) {
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (!fields.is_varint()) continue;
    if (fields.number() == kId) out->id = static_cast<LeaseId>(fields.varint());
    if (fields.number() == kRemaining) out->remaining_seconds = static_cast<int64_t>(fields.varint());
    if (fields.number() == kSince) out->since = fields.varint();
  }
  return fields.ok() && out->remaining_seconds >= 0;
}

}  // namespace

std::string encode_checkpoints(std::span<const Checkpoint> checkpoints) {
  wire::Writer out;
  for (const Checkpoint& checkpoint : checkpoints) {
    wire::Writer item;
    item.varint_field(kId, static_cast<uint64_t>(checkpoint.id));
    write_fields(checkpoint, item);
    out.message_field(kCheckpoints, item.view());
  }
  return std::string(out.view());
}

bool decode_checkpoints(std::string_view request, std::vector<Checkpoint>* out) {
  wire::FieldReader fields(request);
  while (fields.next()) {
    if (fields.number() != kCheckpoints || !fields.is_bytes()) continue;
    if (out->size() == kMaxCheckpointsPerEntry || !read_fields(fields.bytes(), &out->emplace_back()))
      return false;
  }
  return fields.ok();
}

std::string checkpoint_record_name(LeaseId id) {
  return std::string(kCheckpointRecords) + api::to_hex(static_cast<uint64_t>(id));
}

std::string encode_checkpoint_record(const Checkpoint& checkpoint) {
  wire::Writer out;
  write_fields(checkpoint, out);
  return std::string(out.view());
}

bool decode_checkpoint_record(std::string_view name, std::string_view value, Checkpoint* out) {
  name.remove_prefix(kCheckpointRecords.size());
  uint64_t id = 0;
  if (!parse_number(name, &id, 16) || !read_fields(value, out)) return false;
  out->id = static_cast<LeaseId>(id);
  return out->since != 0;
}

}  // namespace quorate::lease
