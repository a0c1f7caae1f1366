#include "server/rpc/caller.h"

#include <algorithm>

#include "auth/identity.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

enum Field : uint32_t {
  kToken = 3,
  kCertificateName = 4,
  kRemote = 6,
  kIdentity = 7,
  kMethod = 8,
};

// Identity::method must be a literal.
std::string_view literal_method(std::string_view method) {
  constexpr std::string_view kMethods[] = {"token", "certificate"};
  const auto* known = std::find(std::begin(kMethods), std::end(kMethods), method);
  return known == std::end(kMethods) ? "plugin" : *known;
}

}  // namespace

std::string encode_caller(const Caller& caller, std::string_view remote) {
  wire::Writer out;
  if (caller.credentials) {
    out.bytes_field(kToken, caller.credentials->token);
    out.bytes_field(kCertificateName, caller.credentials->certificate_name);
  }
  out.message_field(kRemote, remote);
  if (caller.identity) {
    out.bytes_field(kIdentity, auth::encode_identity(*caller.identity));
    out.bytes_field(kMethod, caller.identity->method);
  }
  return std::string(out.view());
}

std::optional<Caller> decode_caller(std::string_view bytes, Caller::Origin origin, MemberId from) {
  Credentials credentials;
  Source source{.via = from};
  std::string_view identity_bytes, method;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (!fields.is_bytes()) continue;
    if (fields.number() == kToken) credentials.token = fields.bytes();
    if (fields.number() == kCertificateName) credentials.certificate_name = fields.bytes();
    if (fields.number() == kRemote) source.remote = fields.bytes();
    if (fields.number() == kIdentity) identity_bytes = fields.bytes();
    if (fields.number() == kMethod) method = fields.bytes();
  }
  if (!fields.ok()) return std::nullopt;
  Caller caller(origin);
  caller.credentials = std::make_shared<const Credentials>(std::move(credentials));
  caller.source = std::make_shared<const Source>(std::move(source));
  if (identity_bytes.empty()) return caller;
  auth::Identity identity{.method = literal_method(method)};
  if (!auth::decode_identity(identity_bytes, &identity)) return std::nullopt;
  caller.identity = std::make_shared<const auth::Identity>(std::move(identity));
  return caller;
}

}  // namespace quorate::server
