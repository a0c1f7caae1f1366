#include "backup/change_stream.h"

#include <algorithm>

#include "auth/auth_store.h"
#include "base/crc32c.h"
#include "mvcc/records.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;
using wire::FieldReader;
using wire::Writer;

constexpr uint64_t kVersion = 1;
constexpr int64_t kMaxTtlSeconds = 9'000'000'000;

void put(Writer& out, uint32_t number, int64_t value) {
  out.varint_field(number, static_cast<uint64_t>(value));
}
int64_t number_of(const FieldReader& field) {
  return field.is_varint() ? static_cast<int64_t>(field.varint()) : 0;
}
std::string_view bytes_of(const FieldReader& field) { return field.is_bytes() ? field.bytes() : ""; }

void put_event(Writer& out, const Event& event) {
  Writer fields(event.key.size() + event.value.size() + 64);
  put(fields, 1, event.is_delete ? 1 : 0);
  fields.bytes_field(2, event.key);
  fields.bytes_field(3, event.value);
  put(fields, 4, event.create_revision);
  put(fields, 5, event.version);
  put(fields, 6, event.lease);
  out.message_field(3, fields.view());
}

std::string digest_of(const ChangedRevision& revision) {
  uint32_t digest = 0;
  for (const Event& event : revision.events) {
    Writer bytes;
    put_event(bytes, event);
    digest = crc32c(bytes.view().data(), bytes.size(), digest);
  }
  return {reinterpret_cast<const char*>(&digest), sizeof digest};
}

bool is_valid(const Event& event, int64_t revision) {
  if (event.key.empty()) return false;
  if (event.is_delete) return event == Event{true, event.key};
  return event.create_revision > 0 && event.create_revision <= revision && event.version > 0 &&
         event.version <= mvcc::State::kMaxRevision;
}

bool parse(std::string_view bytes, Event* out) {
  FieldReader field(bytes);
  while (field.next()) {
    if (field.number() == 1) out->is_delete = number_of(field) != 0;
    if (field.number() == 2) out->key = bytes_of(field);
    if (field.number() == 3) out->value = bytes_of(field);
    if (field.number() == 4) out->create_revision = number_of(field);
    if (field.number() == 5) out->version = number_of(field);
    if (field.number() == 6) out->lease = number_of(field);
  }
  return field.ok();
}

bool parse(std::string_view bytes, ChangedRevision* out) {
  FieldReader field(bytes);
  while (field.next()) {
    if (field.number() == 1) out->revision = number_of(field);
    if (field.number() == 2) out->time_ns = number_of(field);
    if (field.number() == 4) out->after_ns = number_of(field);
    if (field.number() == 3 && !parse(bytes_of(field), &out->events.emplace_back())) return false;
  }
  return field.ok() && !out->events.empty() &&
         std::all_of(out->events.begin(), out->events.end(),
                     [&](const Event& event) { return is_valid(event, out->revision); });
}

bool parse(std::string_view bytes, LeaseGrant* out) {
  FieldReader field(bytes);
  while (field.next()) {
    if (field.number() == 1) out->id = number_of(field);
    if (field.number() == 2) out->ttl_seconds = number_of(field);
  }
  return field.ok() && out->id != 0 && out->ttl_seconds > 0 && out->ttl_seconds <= kMaxTtlSeconds;
}

bool parse(std::string_view bytes, std::vector<int64_t>* ids) {
  FieldReader field(bytes);
  while (field.next()) ids->push_back(number_of(field));
  return field.ok() && std::find(ids->begin(), ids->end(), 0) == ids->end();
}

bool parse(std::string_view bytes, StateRecords* out) {
  FieldReader field(bytes);
  while (field.next()) {
    const std::string name(bytes_of(field));
    if (!field.next() || !is_auth_record(name) || !auth::AuthStore().restore(name, bytes_of(field)))
      return false;
    (*out)[name] = bytes_of(field);
  }
  return field.ok();
}

bool parse_field(const FieldReader& field, ChangeBatch* out) {
  if (field.number() == 2) return parse(bytes_of(field), &out->revisions.emplace_back());
  if (field.number() == 3) out->end.revision = number_of(field);
  if (field.number() == 4) out->end.keys = number_of(field);
  if (field.number() == 6) out->time_ns = number_of(field);
  if (field.number() == 7) out->compacted = number_of(field);
  if (field.number() == 8) return parse(bytes_of(field), &out->granted.emplace_back());
  if (field.number() == 9) return parse(bytes_of(field), &(out->ended = {}));
  if (field.number() == 10) return parse(bytes_of(field), &out->all_leases.emplace());
  if (field.number() == 11) return parse(bytes_of(field), &out->auth.emplace());
  // The list serves only a warning, so a member that cannot be read must not prevent a restore.
  if (Member member; field.number() == 12 && parse_member(bytes_of(field), &member))
    out->members.push_back(std::move(member));
  return true;
}

void put_ids(Writer& out, uint32_t number, const std::vector<int64_t>& ids) {
  Writer list;
  for (const int64_t id : ids) put(list, 1, id);
  out.message_field(number, list.view());
}

}  // namespace

bool is_auth_record(std::string_view name) {
  return name == auth::kEnabledRecord || name == auth::kRevisionRecord ||
         name.starts_with(auth::kUserRecord) || name.starts_with(auth::kRoleRecord);
}

AuthVersion AuthVersion::of(const StateRecords& records) {
  const auto revision = records.find(std::string(auth::kRevisionRecord));
  return {revision == records.end() ? 1 : std::strtoull(revision->second.c_str(), nullptr, 10),
          records.contains(std::string(auth::kEnabledRecord))};
}

std::string encode(const ChangeBatch& batch) {
  Writer out;
  out.varint_field(1, kVersion);
  for (const ChangedRevision& revision : batch.revisions) {
    Writer fields;
    put(fields, 1, revision.revision);
    put(fields, 2, revision.time_ns);
    for (const Event& event : revision.events) put_event(fields, event);
    put(fields, 4, revision.after_ns);
    out.message_field(2, fields.view());
  }
  put(out, 3, batch.end.revision);
  put(out, 4, batch.end.keys);
  put(out, 6, batch.time_ns);
  put(out, 7, batch.compacted);
  for (const LeaseGrant& lease : batch.granted) {
    Writer fields;
    put(fields, 1, lease.id);
    put(fields, 2, lease.ttl_seconds);
    out.message_field(8, fields.view());
  }
  if (!batch.ended.empty()) put_ids(out, 9, batch.ended);
  if (batch.all_leases) put_ids(out, 10, *batch.all_leases);
  if (batch.auth) {
    Writer records;
    for (const auto& [name, record] : *batch.auth) {
      records.message_field(1, name);
      records.message_field(2, record);
    }
    out.message_field(11, records.view());
  }
  for (const Member& member : batch.members) out.message_field(12, json_of(member));
  return std::string(out.view());
}

Status decode(std::string_view bytes, ChangeBatch* out) {
  *out = {};
  FieldReader field(bytes);
  bool ok = field.next() && field.number() == 1 && field.is_varint();
  if (ok && field.varint() != kVersion)
    return {Code::kIncompatible, "its changes have version " + std::to_string(field.varint()) +
                                     "; use the release that wrote them, or a later one"};
  while (ok && field.next()) ok = parse_field(field, out);
  const Position& end = out->end;
  ok = ok && field.ok() && end.revision > std::ssize(out->revisions) &&
       end.revision <= mvcc::State::kMaxRevision && end.keys >= 0 && out->compacted >= 0 &&
       out->compacted <= end.revision;
  for (int64_t i = 0; ok && i < std::ssize(out->revisions); ++i)
    ok = out->revisions[i].revision == end.revision - std::ssize(out->revisions) + 1 + i;
  return ok ? Status() : Status(Code::kCorruption, "its changes are malformed");
}

int64_t ChangeAssembler::watch_start(int64_t compacted) const {
  // Without any digest, that of the last revision is learned. The first revision has no events.
  const auto overlap = static_cast<int64_t>(std::max<size_t>(digests_.size() / kDigestBytes, 1));
  return std::clamp(std::max<int64_t>(compacted, 1), position_.revision - overlap, position_.revision) + 1;
}

void ChangeAssembler::begin_watch(int64_t start) {
  next_ = start;
  open_ = {};
}

Status ChangeAssembler::add(int64_t revision, Event event, int64_t time_ns) {
  if (revision != open_.revision) {
    if (Status s = end_response(); !s.ok()) return s;
    if (revision != next_)
      return {Code::kCorruption, "the source sent revision " + std::to_string(revision) + " in place of " +
                                     std::to_string(next_)};
    open_.revision = revision;
  }
  if (!is_valid(event, revision))
    return {Code::kCorruption, "the source sent a malformed event in revision " + std::to_string(revision)};
  open_.time_ns = time_ns;
  open_.events.push_back(std::move(event));
  return {};
}

Status ChangeAssembler::end_response() {
  if (open_.events.empty()) return {};
  ChangedRevision revision = std::exchange(open_, {});
  const std::string digest = digest_of(revision);
  next_ = revision.revision + 1;
  if (revision.revision <= position_.revision) {
    if (digests_.empty()) digests_ = digest;
    const size_t back = (position_.revision - revision.revision + 1) * kDigestBytes;
    if (back <= digests_.size() && digests_.compare(digests_.size() - back, kDigestBytes, digest) == 0)
      return {};
    return {Code::kCorruption, "the source has other events in revision " +
                                   std::to_string(revision.revision) + ", so it was restored or replaced"};
  }
  if (digests_.size() >= kMaxDigests * kDigestBytes) digests_.erase(0, kDigestBytes);
  digests_ += digest;
  position_.revision = revision.revision;
  bytes_ += sizeof revision;
  for (const Event& event : revision.events) {
    position_.keys += event.is_delete ? -1 : static_cast<int>(event.version == 1);
    bytes_ += sizeof event + event.key.size() + event.value.size();
  }
  whole_.push_back(std::move(revision));
  return {};
}

ChangeBatch ChangeAssembler::take() {
  bytes_ = 0;
  return {.revisions = std::exchange(whole_, {}), .end = position_};
}

}  // namespace quorate::backup
