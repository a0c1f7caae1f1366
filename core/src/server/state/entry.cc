#include "server/state/entry.h"

#include <boost/endian/conversion.hpp>
#include <cstring>

#include "server/state/entry_kinds.h"

namespace quorate::server {
namespace {

constexpr uint8_t kHasOrigin = 0x80;    // in the byte of kind
constexpr uint8_t kHasIdentity = 0x40;  // its size in four bytes, then the identity, behind the origin
constexpr size_t kOriginSize = 16;
constexpr size_t kIdentitySizeBytes = 4;

}  // namespace

plugin::Buffer encode_entry(EntryKind kind, std::string_view request, std::string_view identity) {
  const size_t head = identity.empty() ? 1 : 1 + kIdentitySizeBytes + identity.size();
  uint8_t* fill = nullptr;
  plugin::Buffer data = plugin::Buffer::allocate(head + request.size(), &fill);
  fill[0] = static_cast<uint8_t>(kind);
  if (!identity.empty()) {
    fill[0] |= kHasIdentity;
    for (size_t i = 0; i < kIdentitySizeBytes; ++i)
      fill[kIdentitySizeBytes - i] = static_cast<uint8_t>(identity.size() >> (8 * i));
    std::memcpy(fill + 1 + kIdentitySizeBytes, identity.data(), identity.size());
  }
  if (!request.empty()) std::memcpy(fill + head, request.data(), request.size());
  return data;
}

plugin::Buffer encode_refusal(const api::RpcError& error) {
  return encode_entry(EntryKind::kRefusal, static_cast<char>(error.grpc_code) + error.text);
}

api::RpcError decode_refusal(std::string_view request) {
  const auto code = static_cast<api::GrpcCode>(request.empty() ? 0 : static_cast<uint8_t>(request.front()));
  if (code == api::GrpcCode::kOk || code > api::GrpcCode::kUnauthenticated)
    return api::untranslated("etcdserver: malformed request in a log entry");
  return {code, std::string(request.substr(1))};
}

plugin::Buffer with_origin(const plugin::Buffer& entry, const Origin& origin) {
  uint8_t* fill = nullptr;
  plugin::Buffer data = plugin::Buffer::allocate(entry.size() + kOriginSize, &fill);
  fill[0] = entry.data()[0] | kHasOrigin;
  boost::endian::store_big_u64(fill + 1, origin.member);
  boost::endian::store_big_u64(fill + 9, origin.request);
  if (entry.size() > 1) std::memcpy(fill + 1 + kOriginSize, entry.data() + 1, entry.size() - 1);
  return data;
}

Origin origin_of(const plugin::Buffer& entry) {
  if (entry.size() < 1 + kOriginSize || (entry.data()[0] & kHasOrigin) == 0) return {};
  return {boost::endian::load_big_u64(entry.data() + 1), boost::endian::load_big_u64(entry.data() + 9)};
}

std::optional<EntryView> decode_entry(const plugin::Buffer& data) {
  if (data.empty()) return std::nullopt;
  const size_t head = (data.data()[0] & kHasOrigin) != 0 ? 1 + kOriginSize : 1;
  if (data.size() < head) return std::nullopt;
  const uint8_t kind = data.data()[0] & ~(kHasOrigin | kHasIdentity);
  if (!is_entry_kind(kind)) return std::nullopt;
  std::string_view rest(data.chars() + head, data.size() - head);
  if ((data.data()[0] & kHasIdentity) == 0) return EntryView{static_cast<EntryKind>(kind), rest, {}};
  if (rest.size() < kIdentitySizeBytes) return std::nullopt;
  size_t size = 0;
  for (size_t i = 0; i < kIdentitySizeBytes; ++i) size = size << 8 | static_cast<uint8_t>(rest[i]);
  rest.remove_prefix(kIdentitySizeBytes);
  if (size > rest.size()) return std::nullopt;
  return EntryView{static_cast<EntryKind>(kind), rest.substr(size), rest.substr(0, size)};
}

}  // namespace quorate::server
