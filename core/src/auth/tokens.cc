// Identities as bytes, simple tokens, and the login limit.
#include "auth/tokens.h"

#include <algorithm>
#include <boost/uuid/detail/sha1.hpp>
#include <charconv>

#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::auth {
namespace {

enum IdentityField : uint32_t { kFlags = 1, kName = 2, kGroup = 3, kPasswordHash = 4 };
enum IdentityFlag : uint64_t { kPresent = 1, kExternal = 2, kSystem = 4, kHasHash = 8 };

constexpr size_t kTokenLetters = 24;  // 136 bits
constexpr size_t kDigestBytes = 20;

// Only resistance to preimages matters here: the digest keeps the token out of the log, and look-up times say
// nothing about it.
std::string digest_of(std::string_view token) {
  boost::uuids::detail::sha1 sha1;
  sha1.process_bytes(token.data(), token.size());
  boost::uuids::detail::sha1::digest_type words;
  sha1.get_digest(words);
  static_assert(sizeof words == kDigestBytes && sizeof words[0] == 4);
  std::string digest;
  for (const uint32_t word : words) {
    for (int shift = 24; shift >= 0; shift -= 8) digest += static_cast<char>(word >> shift);
  }
  return digest;
}

}  // namespace

std::string encode_identity(const Identity& identity, bool with_hash) {
  with_hash = with_hash && identity.password_hash;
  uint64_t flags = kPresent;
  if (identity.principal.external) flags |= kExternal;
  if (identity.system) flags |= kSystem;
  if (with_hash) flags |= kHasHash;
  wire::Writer out;
  out.varint_field(kFlags, flags);
  out.bytes_field(kName, identity.principal.name);
  for (const std::string& group : identity.principal.groups) out.message_field(kGroup, group);
  if (with_hash) out.bytes_field(kPasswordHash, *identity.password_hash);
  return std::string(out.view());
}

bool decode_identity(std::string_view bytes, Identity* out) {
  uint64_t flags = 0;
  std::string_view hash;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.number() == kFlags && fields.is_varint()) flags = fields.varint();
    if (!fields.is_bytes()) continue;
    if (fields.number() == kName) out->principal.name = fields.bytes();
    if (fields.number() == kGroup) out->principal.groups.emplace_back(fields.bytes());
    if (fields.number() == kPasswordHash) hash = fields.bytes();
  }
  out->principal.external = (flags & kExternal) != 0;
  out->system = (flags & kSystem) != 0;
  if ((flags & kHasHash) != 0) out->password_hash = hash;
  return fields.ok() && (flags & kPresent) != 0;
}

std::string make_token(Random& random, Index applied) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  uint32_t draws[kTokenLetters];
  random.fill(draws, sizeof draws);
  std::string token;
  for (const uint32_t draw : draws) token += kLetters[draw % kLetters.size()];
  return token + "." + std::to_string(applied.value);
}

std::optional<Index> index_of_token(std::string_view token) {
  if (token.size() <= kTokenLetters || token[kTokenLetters] != '.') return std::nullopt;
  Index index;
  const char* end = token.data() + token.size();
  const auto parsed = std::from_chars(token.data() + kTokenLetters + 1, end, index.value);
  return parsed.ec == std::errc() && parsed.ptr == end ? std::optional(index) : std::nullopt;
}

std::string encode_login(std::string_view token, const Identity& identity) {
  return digest_of(token) + encode_identity(identity, true);
}

bool decode_login(std::string_view bytes, std::string* digest, Identity* identity) {
  if (bytes.size() < kDigestBytes) return false;
  *digest = bytes.substr(0, kDigestBytes);
  identity->method = "token";
  return decode_identity(bytes.substr(kDigestBytes), identity) && !identity->system;
}

// ---- TokenTable

void TokenTable::add(Index index, const std::string& digest, Identity identity, uint64_t now_ns) {
  if (index <= ignored_ || by_digest_.contains(digest)) return;
  by_age_.push_back({digest, std::make_shared<const Identity>(std::move(identity)), now_ns});
  by_digest_[digest] = std::prev(by_age_.end());
  expire(now_ns);
}

std::shared_ptr<const Identity> TokenTable::find(std::string_view token, uint64_t now_ns) {
  expire(now_ns);
  const auto found = by_digest_.find(digest_of(token));
  if (found == by_digest_.end()) return nullptr;
  const auto at = found->second;
  if (!at->identity->principal.external) {
    at->since_ns = now_ns;
    by_age_.splice(by_age_.end(), by_age_, at);
  }
  return at->identity;
}

void TokenTable::clear() {
  by_digest_.clear();
  by_age_.clear();
}

void TokenTable::expire(uint64_t now_ns) {
  while (!by_age_.empty() && (by_age_.size() > kMaxTokens || now_ns - by_age_.front().since_ns > ttl_ns_)) {
    by_digest_.erase(by_age_.front().digest);
    by_age_.pop_front();
  }
}

// ---- LoginLimiter

bool LoginLimiter::allows(const std::string& address, uint64_t now_ns) const {
  const auto at = forgiven_at_ns_.find(address);
  return at == forgiven_at_ns_.end() || at->second <= now_ns + (kBurst - 1) * kIntervalNs;
}

void LoginLimiter::on_failure(const std::string& address, uint64_t now_ns) {
  // An entry lasts at most kBurst intervals, and password checks are too slow to fill the table within that
  // time.
  constexpr size_t kSweepAt = 4096;
  if (forgiven_at_ns_.size() >= kSweepAt)
    std::erase_if(forgiven_at_ns_, [now_ns](const auto& entry) { return entry.second <= now_ns; });
  uint64_t& at = forgiven_at_ns_[address];
  at = std::max(at, now_ns) + kIntervalNs;
}

}  // namespace quorate::auth
