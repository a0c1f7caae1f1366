#include "server/state/standby_state.h"

#include <array>

#include "mvcc/records.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

// Both records are numbers in the fields 1 to 9, and texts in the fields 10 and 11.
struct Fields {
  std::array<uint64_t, 9> numbers{};
  std::array<std::string_view, 2> texts{};
};
constexpr uint32_t kFirstText = 10;

std::string encode_fields(const Fields& fields) {
  wire::Writer out;
  for (uint32_t i = 0; i < fields.numbers.size(); ++i) out.varint_field(i + 1, fields.numbers[i]);
  for (uint32_t i = 0; i < fields.texts.size(); ++i) out.bytes_field(kFirstText + i, fields.texts[i]);
  return std::string(out.view());
}

bool decode_fields(std::string_view bytes, uint64_t max_first, Fields* out) {
  wire::FieldReader field(bytes);
  while (field.next()) {
    const uint32_t number = field.number();
    if (field.is_varint() && number < kFirstText) out->numbers[number - 1] = field.varint();
    if (field.is_bytes() && number - kFirstText < out->texts.size())
      out->texts[number - kFirstText] = field.bytes();
  }
  return field.ok() && out->numbers[0] >= 1 && out->numbers[0] <= max_first;
}

}  // namespace

std::string_view name_of(StandbyRole role) {
  constexpr std::array<std::string_view, 5> kNames = {"none", "following", "fencing", "primary", "broken"};
  return kNames[static_cast<size_t>(role)];
}

std::string encode(const StandbyState& s) {
  return encode_fields({{static_cast<uint64_t>(s.role), s.source_cluster, s.fence_base, s.attempts,
                         static_cast<uint64_t>(s.compared_revision), s.compared_unix_s,
                         static_cast<uint64_t>(s.promoted_revision), s.forced, s.source_fenced},
                        {s.cause}});
}

bool decode(std::string_view bytes, StandbyState* out) {
  Fields f;
  if (!decode_fields(bytes, static_cast<uint64_t>(StandbyRole::kBroken), &f)) return false;
  *out = {.role = static_cast<StandbyRole>(f.numbers[0]),
          .source_cluster = f.numbers[1],
          .fence_base = f.numbers[2],
          .attempts = f.numbers[3],
          .compared_revision = static_cast<int64_t>(f.numbers[4]),
          .compared_unix_s = f.numbers[5],
          .promoted_revision = static_cast<int64_t>(f.numbers[6]),
          .forced = f.numbers[7] != 0,
          .source_fenced = f.numbers[8] != 0,
          .cause = std::string(f.texts[0])};
  return true;
}

std::string encode(const StandbyCommand& c) {
  return encode_fields({{static_cast<uint64_t>(c.kind), c.cluster, c.fence, static_cast<uint64_t>(c.revision),
                         c.unix_s, static_cast<uint64_t>(c.bump)},
                        {c.cause, c.changes}});
}

bool decode(std::string_view bytes, StandbyCommand* out) {
  Fields f;
  if (!decode_fields(bytes, static_cast<uint64_t>(StandbyCommand::Kind::kSourceFenced), &f)) return false;
  *out = {.kind = static_cast<StandbyCommand::Kind>(f.numbers[0]),
          .cluster = f.numbers[1],
          .fence = f.numbers[2],
          .revision = static_cast<int64_t>(f.numbers[3]),
          .unix_s = f.numbers[4],
          .bump = static_cast<int64_t>(f.numbers[5]),
          .cause = std::string(f.texts[0]),
          .changes = std::string(f.texts[1])};
  return true;
}

bool advance(const StandbyCommand& command, int64_t revision, StandbyState* state) {
  using Kind = StandbyCommand::Kind;
  if (command.kind == Kind::kSourceFenced ? state->role != StandbyRole::kPrimary : !state->follows())
    return false;
  const bool is_this_attempt = state->role == StandbyRole::kFencing && command.fence == state->fence();
  switch (command.kind) {
    case Kind::kBind:
      if (state->source_cluster != 0 || command.cluster == 0) return false;
      state->source_cluster = command.cluster;
      state->fence_base = command.fence;
      return true;
    case Kind::kCompared:
      state->compared_revision = command.revision;
      state->compared_unix_s = command.unix_s;
      return true;
    case Kind::kBreak:
      state->role = StandbyRole::kBroken;
      state->cause = command.cause;
      return true;
    case Kind::kFence:
      if (state->role != StandbyRole::kFollowing || state->source_cluster == 0 ||
          command.fence != state->fence() + 1)
        return false;
      state->role = StandbyRole::kFencing;
      state->cause.clear();
      ++state->attempts;
      return true;
    case Kind::kAbort:
      if (!is_this_attempt) return false;
      state->role = StandbyRole::kFollowing;
      state->cause = command.cause;
      return true;
    case Kind::kPromote:
      if (!is_this_attempt || command.revision != revision) return false;
      state->role = StandbyRole::kPrimary;
      state->promoted_revision = revision;
      state->source_fenced = true;
      return true;
    case Kind::kForce:
      if (command.bump < 0 || command.bump > mvcc::State::kMaxRevision / 2 - revision) return false;
      state->role = StandbyRole::kPrimary;
      state->promoted_revision = revision;
      state->forced = true;
      state->cause.clear();
      ++state->attempts;  // for a source that returns
      return true;
    case Kind::kSourceFenced:
      state->source_fenced = true;
      return true;
  }
  return false;
}

api::RpcError standby_is_broken(const StandbyState& state) {
  return {
      api::GrpcCode::kUnavailable,
      "etcdserver: this standby is broken: " + state.cause +
          "; restore it from a new snapshot. If the source has lost writes, run `snapshot save` here first"};
}

}  // namespace quorate::server
