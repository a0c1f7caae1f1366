#include "server/replication/leader_call.h"

#include "quorate/plugin/bytes.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

constexpr size_t kMaxEntries = 1u << 16;
constexpr size_t kMaxText = 4096;

}  // namespace

plugin::Buffer encode(const ProposeCall& call) {
  size_t size = 32;
  for (const plugin::Buffer& entry : call.entries) size += entry.size() + 8;
  wire::Writer out(size);
  out.varint_field(1, call.term.value);
  out.varint_field(2, call.first_request);
  out.varint_field(4, call.applied.value);
  for (const plugin::Buffer& entry : call.entries) out.message_field(3, as_text(entry));
  return out.take();
}

bool decode(const plugin::Buffer& from, ProposeCall* out) {
  *out = ProposeCall();
  wire::FieldReader fields(as_text(from));
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_varint()) out->term = Term(fields.varint());
    if (fields.number() == 2 && fields.is_varint()) out->first_request = fields.varint();
    if (fields.number() == 4 && fields.is_varint()) out->applied = Index(fields.varint());
    if (fields.number() != 3 || !fields.is_bytes()) continue;
    if (out->entries.size() == kMaxEntries) return false;
    out->entries.push_back(
        from.slice(static_cast<uint64_t>(fields.bytes().data() - from.chars()), fields.bytes().size()));
  }
  return fields.ok() && !out->entries.empty();
}

plugin::Buffer encode(const AskCall& call) {
  wire::Writer out(call.bytes.size() + call.caller.size() + 32);
  out.varint_field(1, static_cast<uint64_t>(call.question));
  out.varint_field(2, call.number);
  out.bytes_field(3, call.bytes);
  out.bytes_field(4, call.caller);
  return out.take();
}

bool decode(const plugin::Buffer& from, AskCall* out) {
  *out = AskCall();
  uint64_t question = 0;
  wire::FieldReader fields(as_text(from));
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_varint()) question = fields.varint();
    if (fields.number() == 2 && fields.is_varint()) out->number = fields.varint();
    if (fields.number() == 3 && fields.is_bytes()) out->bytes = std::string(fields.bytes());
    if (fields.number() == 4 && fields.is_bytes()) out->caller = std::string(fields.bytes());
  }
  if (question < 1 || question > static_cast<uint64_t>(Question::kPass)) return false;
  out->question = static_cast<Question>(question);
  return fields.ok();
}

plugin::Buffer encode(const LeaderAnswer& answer) {
  wire::Writer out(64 + answer.error.text.size());
  out.varint_field(1, static_cast<uint64_t>(answer.kind));
  out.varint_field(2, static_cast<uint64_t>(answer.error.grpc_code));
  out.bytes_field(3, answer.error.text);
  out.varint_field(4, static_cast<uint64_t>(answer.number));
  out.varint_field(5, answer.index.value);
  return out.take();
}

bool decode(const plugin::Buffer& from, LeaderAnswer* out) {
  *out = LeaderAnswer();
  wire::FieldReader fields(as_text(from));
  while (fields.next()) {
    if (fields.number() == 3 && fields.is_bytes()) {
      if (fields.bytes().size() > kMaxText) return false;
      out->error.text = std::string(fields.bytes());
    }
    if (!fields.is_varint()) continue;
    const uint64_t v = fields.varint();
    if (fields.number() == 1) {
      if (v > static_cast<uint64_t>(LeaderAnswer::Kind::kFailed)) return false;
      out->kind = static_cast<LeaderAnswer::Kind>(v);
    }
    if (fields.number() == 2) {
      if (v > static_cast<uint64_t>(api::GrpcCode::kUnauthenticated)) return false;
      out->error.grpc_code = static_cast<api::GrpcCode>(v);
    }
    if (fields.number() == 4) out->number = static_cast<int64_t>(v);
    if (fields.number() == 5) out->index = Index(v);
  }
  // A failure that is none would be taken for a success.
  return fields.ok() && (out->kind != LeaderAnswer::Kind::kFailed || !out->error.ok());
}

}  // namespace quorate::server
