#include "server/state/members_record.h"

#include <charconv>

#include "base/numbers.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

// Fields of our own, behind etcd's.
constexpr uint32_t kSharedTerm = 100, kSharedIndex = 101, kChangeIndex = 102, kBump = 103;

uint64_t number_in(std::string_view bytes, uint32_t field) {
  uint64_t number = 0;
  for (wire::FieldReader fields(bytes); fields.next();) {
    if (fields.number() == field && fields.is_varint()) number = fields.varint();
  }
  return number;
}

// Of another form: nothing is known.
peer::Promised decode_removed(std::string_view text) {
  peer::Promised shared;
  const char* end = text.data() + text.size();
  const auto term = std::from_chars(text.data(), end, shared.term.value);
  if (term.ptr == end) return {};
  const auto index = std::from_chars(term.ptr + 1, end, shared.last_index.value);
  return index.ptr == end ? shared : peer::Promised();
}

}  // namespace

std::string encode_members(const Membership& membership) {
  wire::Writer out;
  for (const auto& [id, info] : membership.members()) out.message_field(2, encode_member(info));
  return std::string(out.view());
}

std::string encode_changed_members(const Membership& membership, Index index) {
  wire::Writer out;
  out.append(encode_members(membership));
  out.varint_field(kChangeIndex, index.value);
  return std::string(out.view());
}

Index index_of_change(std::string_view bytes) { return Index(number_in(bytes, kChangeIndex)); }

bool decode_members(std::string_view bytes, Membership* membership) {
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    MemberInfo info;
    if (fields.number() != 2 || !fields.is_bytes()) continue;
    if (!decode_member(fields.bytes(), &info)) return false;
    membership->set(std::move(info));
  }
  return fields.ok() && !membership->members().empty();
}

std::string encode_forgotten(const Membership& gone, const peer::Promised& shared, uint64_t bump) {
  wire::Writer out;
  out.append(encode_members(gone));
  out.varint_field(kSharedTerm, shared.term.value);
  out.varint_field(kSharedIndex, shared.last_index.value);
  out.varint_field(kBump, bump);
  return std::string(out.view());
}

peer::Promised shared_log(std::string_view bytes) {
  return {Term(number_in(bytes, kSharedTerm)), Index(number_in(bytes, kSharedIndex))};
}

uint64_t forced_bump(std::string_view bytes) { return number_in(bytes, kBump); }

raft::Config config_of(const Membership& membership) {
  raft::Config config;
  for (const auto& [id, info] : membership.members()) {
    (info.is_learner ? config.learners : config.voters).insert(MemberId(id));
  }
  return config;
}

bool overlay_members(const std::vector<std::pair<std::string, std::string>>& meta, Membership* membership) {
  for (const auto& [key, value] : meta) {
    const std::string_view name = key;
    if (name.starts_with(kMemberRecord)) {
      MemberInfo info;
      if (!decode_member(value, &info)) return false;
      membership->set(std::move(info));
    } else if (name.starts_with(kRemovedRecord)) {
      uint64_t id = 0;
      if (!parse_number(name.substr(kRemovedRecord.size()), &id, 16)) return false;
      membership->remove(id, decode_removed(value));
    }
  }
  return true;
}

}  // namespace quorate::server
