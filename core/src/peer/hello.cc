#include "peer/hello.h"

#include "api/ids.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::peer {
namespace {

constexpr size_t kMaxText = 256;
constexpr size_t kMaxUrls = 8;

std::string finish(const wire::Writer& out) { return std::string(out.view()); }

std::string hex(uint64_t id) { return api::to_hex(id); }

bool read_text(const wire::FieldReader& fields, std::string* out) {
  if (fields.bytes().size() > kMaxText) return false;
  *out = std::string(fields.bytes());
  return true;
}

}  // namespace

std::string sender_name(const Hello& hello) { return hex(hello.from.value) + "-" + hex(hello.handshake); }

std::string encode(const Hello& hello) {
  wire::Writer out(256);
  out.varint_field(1, hello.oldest);
  out.varint_field(2, hello.newest);
  out.varint_field(3, hello.cluster.value);
  out.varint_field(4, hello.from.value);
  out.varint_field(5, hello.to.value);
  out.varint_field(6, static_cast<uint64_t>(hello.lane));
  out.bytes_field(7, hello.node_id);
  out.bytes_field(8, hello.version);
  out.varint_field(9, hello.term.value);
  out.varint_field(10, hello.last_index.value);
  out.varint_field(11, hello.boot);
  for (size_t i = 0; i < std::min(hello.urls.size(), kMaxUrls); ++i) {
    if (hello.urls[i].size() <= kMaxText) out.bytes_field(12, hello.urls[i]);
  }
  out.varint_field(13, hello.handshake);
  out.varint_field(14, hello.priority + 1);
  out.varint_field(15, hello.verifies_digest);
  out.varint_field(16, hello.is_copy);
  return finish(out);
}

bool decode(std::string_view bytes, Hello* out) {
  *out = Hello{.oldest = 0, .newest = 0, .verifies_digest = false};
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.is_bytes()) {
      if (fields.number() == 7 && !read_text(fields, &out->node_id)) return false;
      if (fields.number() == 8 && !read_text(fields, &out->version)) return false;
      if (fields.number() == 12 &&
          (out->urls.size() == kMaxUrls || !read_text(fields, &out->urls.emplace_back())))
        return false;
      continue;
    }
    if (!fields.is_varint()) continue;
    const uint64_t v = fields.varint();
    switch (fields.number()) {
      case 1:
        out->oldest = static_cast<uint32_t>(std::min<uint64_t>(v, UINT32_MAX));
        break;
      case 2:
        out->newest = static_cast<uint32_t>(std::min<uint64_t>(v, UINT32_MAX));
        break;
      case 3:
        out->cluster = ClusterId(v);
        break;
      case 4:
        out->from = MemberId(v);
        break;
      case 5:
        out->to = MemberId(v);
        break;
      case 6:
        if (v > static_cast<uint64_t>(plugin::Lane::kBulk)) return false;
        out->lane = static_cast<plugin::Lane>(v);
        break;
      case 9:
        out->term = Term(v);
        break;
      case 10:
        out->last_index = Index(v);
        break;
      case 11:
        out->boot = v;
        break;
      case 13:
        out->handshake = v;
        break;
      case 14:
        if (v >= 1 && v <= 10) out->priority = static_cast<uint32_t>(v - 1);
        break;
      case 15:
        out->verifies_digest = v != 0;
        break;
      case 16:
        out->is_copy = v != 0;
        break;
      default:
        break;
    }
  }
  return fields.ok();
}

std::string encode(const Welcome& welcome) {
  wire::Writer out(128);
  out.varint_field(1, welcome.version);
  out.bytes_field(2, welcome.node_id);
  out.bytes_field(3, welcome.software);
  out.varint_field(4, welcome.known_term.value);
  out.varint_field(5, welcome.known_index.value);
  out.varint_field(6, welcome.term.value);
  out.varint_field(7, welcome.had_leader);
  out.varint_field(8, welcome.led_term.value);
  out.varint_field(9, welcome.led_index.value);
  out.varint_field(10, welcome.has_everything);
  out.varint_field(11, welcome.last_term.value);
  out.varint_field(12, welcome.last_index.value);
  out.varint_field(13, welcome.voters);
  out.varint_field(14, welcome.boot);
  out.varint_field(15, welcome.confirms_caller);
  return finish(out);
}

bool decode(std::string_view bytes, Welcome* out) {
  *out = Welcome();
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.is_bytes()) {
      if (fields.number() == 2 && !read_text(fields, &out->node_id)) return false;
      if (fields.number() == 3 && !read_text(fields, &out->software)) return false;
      continue;
    }
    if (!fields.is_varint()) continue;
    if (fields.number() == 1)
      out->version = static_cast<uint32_t>(std::min<uint64_t>(fields.varint(), UINT32_MAX));
    if (fields.number() == 4) out->known_term = Term(fields.varint());
    if (fields.number() == 5) out->known_index = Index(fields.varint());
    if (fields.number() == 6) out->term = Term(fields.varint());
    if (fields.number() == 7) out->had_leader = fields.varint() != 0;
    if (fields.number() == 8) out->led_term = Term(fields.varint());
    if (fields.number() == 9) out->led_index = Index(fields.varint());
    if (fields.number() == 10) out->has_everything = fields.varint() != 0;
    if (fields.number() == 11) out->last_term = Term(fields.varint());
    if (fields.number() == 12) out->last_index = Index(fields.varint());
    if (fields.number() == 13) out->voters = fields.varint();
    if (fields.number() == 14) out->boot = fields.varint();
    if (fields.number() == 15) out->confirms_caller = fields.varint() != 0;
  }
  return fields.ok();
}

std::optional<api::RpcError> judge(const Hello& hello, ClusterId cluster, MemberId self, const Promised* gone,
                                   uint32_t* version) {
  using api::GrpcCode;
  auto refuse = [](std::string text) {
    return api::RpcError{GrpcCode::kFailedPrecondition, std::move(text)};
  };
  // Not by `oldest`, which is 1 for a member of 0.10.0 whose cluster uses no later feature.
  if (hello.newest < kOldestVersion || (hello.newest == kOldestVersion && !hello.verifies_digest)) {
    return refuse("member " + hex(hello.from.value) +
                  " runs Quorate 0.4.0 or earlier, which cannot be in a cluster with " QUORATE_VERSION
                  ". Upgrade all members to 0.10.0 first, or stop them all and upgrade them together");
  }
  if (hello.oldest > kNewestVersion || hello.oldest > hello.newest) {
    return refuse("peer protocol versions " + std::to_string(hello.oldest) + " to " +
                  std::to_string(hello.newest) + " are not supported; this member supports " +
                  std::to_string(kOldestVersion) + " to " + std::to_string(kNewestVersion));
  }
  if (hello.handshake == 0 || hello.boot == 0)
    return api::RpcError{GrpcCode::kInvalidArgument, "the handshake is malformed"};
  if (hello.cluster != cluster) {
    return refuse("cluster ID mismatch: member " + hex(hello.from.value) + " is in cluster " +
                  hex(hello.cluster.value) + ", member " + hex(self.value) + " in cluster " +
                  hex(cluster.value));
  }
  if (hello.to != self) {
    return refuse("member " + hex(hello.to.value) + " was dialed, but this is member " + hex(self.value));
  }
  if (hello.from == self || hello.from == MemberId()) {
    return refuse("the caller claims to be member " + hex(hello.from.value) +
                  ", which is this member's ID or invalid");
  }
  if (gone != nullptr) {
    const bool left_behind = gone->term && hello.term <= gone->term && hello.last_index <= gone->last_index;
    return api::RpcError{GrpcCode::kPermissionDenied,
                         std::string(left_behind ? kLeftBehindText : kRemovedText)};
  }
  *version = std::min(hello.newest, kNewestVersion);
  return std::nullopt;
}

}  // namespace quorate::peer
