// Identities as bytes, and simple tokens.
#include "auth/tokens.h"

#include <algorithm>
#include <charconv>

#include "auth/digest.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::auth {
namespace {

enum IdentityField : uint32_t { kFlags = 1, kName = 2, kGroup = 3, kPasswordHash = 4, kPasswordId = 5 };
enum IdentityFlag : uint64_t {
  kPresent = 1,
  kExternal = 2,
  kSystem = 4,
  kHasHash = 8,
  kNeedsRecheck = 16,
  kExpiresWatches = 32
};

constexpr size_t kTokenLetters = 24;  // 136 bits
constexpr char kHashSuffixMark = '#';

std::string_view without_suffix(std::string_view hash) { return hash.substr(0, hash.find(kHashSuffixMark)); }

// `password_hash` may be null.
std::string encode(const Identity& identity, const std::string* password_hash) {
  uint64_t flags = kPresent;
  if (identity.principal.external) flags |= kExternal;
  if (identity.principal.needs_recheck) flags |= kNeedsRecheck;
  if (identity.principal.expires_watches) flags |= kExpiresWatches;
  if (identity.system) flags |= kSystem;
  if (password_hash != nullptr) flags |= kHasHash;
  wire::Writer out;
  out.varint_field(kFlags, flags);
  out.bytes_field(kName, identity.principal.name);
  for (const std::string& group : identity.principal.groups) out.message_field(kGroup, group);
  if (password_hash != nullptr) {
    out.bytes_field(kPasswordHash, *password_hash);
  } else {
    out.varint_field(kPasswordId, identity.principal.password_id);
  }
  return std::string(out.view());
}

}  // namespace

uint64_t password_id_of(std::string_view password_hash) {
  uint64_t id = 0;
  for (const char byte : digest_of(password_hash).substr(0, 6)) id = id << 8 | static_cast<uint8_t>(byte);
  return std::max<uint64_t>(id, 1);
}

std::string renewed_hash(std::string_view password_hash, std::string_view fresh_hash) {
  return std::string(without_suffix(password_hash)) + kHashSuffixMark +
         std::to_string(password_id_of(fresh_hash));
}

uint64_t password_series_of(std::string_view password_hash) {
  return password_id_of(without_suffix(password_hash));
}

std::string encode_identity(const Identity& identity) { return encode(identity, nullptr); }

bool decode_identity(std::string_view bytes, Identity* out) {
  uint64_t flags = 0;
  std::string_view hash;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.number() == kFlags && fields.is_varint()) flags = fields.varint();
    if (fields.number() == kPasswordId && fields.is_varint()) out->principal.password_id = fields.varint();
    if (!fields.is_bytes()) continue;
    if (fields.number() == kName) out->principal.name = fields.bytes();
    if (fields.number() == kGroup) out->principal.groups.emplace_back(fields.bytes());
    if (fields.number() == kPasswordHash) hash = fields.bytes();
  }
  out->principal.external = (flags & kExternal) != 0;
  out->principal.needs_recheck = (flags & kNeedsRecheck) != 0;
  out->principal.expires_watches = (flags & kExpiresWatches) != 0;
  out->system = (flags & kSystem) != 0;
  if ((flags & kHasHash) != 0) {
    out->principal.password_id = password_id_of(hash);
    out->password_series = password_series_of(hash);
  }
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

std::string encode_login(std::string_view token, const Principal& principal,
                         const std::string& password_hash) {
  return digest_of(token) + encode({.principal = principal}, principal.external ? nullptr : &password_hash);
}

bool decode_login(std::string_view bytes, std::string* digest, Identity* identity) {
  if (bytes.size() < kDigestBytes) return false;
  *digest = bytes.substr(0, kDigestBytes);
  identity->method = "token";
  return decode_identity(bytes.substr(kDigestBytes), identity) && !identity->system;
}

// ---- TokenTable

uint64_t TokenTable::confirm_interval_ns() const {
  constexpr uint64_t kMinNs = 500'000'000, kMaxNs = 5'000'000'000;
  return std::clamp(ttl_ns_ / 16, kMinNs, kMaxNs);
}

void TokenTable::confirm(uint64_t at_ns) { current_at_ns_ = std::max(current_at_ns_.value_or(0), at_ns); }

bool TokenTable::needs_confirmation(uint64_t now_ns) const {
  return !current_at_ns_ || now_ns >= *current_at_ns_ + confirm_interval_ns();
}

void TokenTable::add(const std::string& digest, Identity identity, uint64_t now_ns) {
  if (!current_at_ns_ || by_digest_.contains(digest)) return;
  // Confirmations take some time, which must not shorten a new token's lifetime.
  const uint64_t since_ns = std::min(now_ns, *current_at_ns_ + 2 * confirm_interval_ns());
  insert({digest, std::make_shared<const Identity>(std::move(identity)), since_ns}, now_ns);
}

void TokenTable::add_local(std::string_view token, Principal principal, uint64_t now_ns) {
  Identity identity{.principal = std::move(principal), .method = "token"};
  insert({digest_of(token), std::make_shared<const Identity>(std::move(identity)), now_ns}, now_ns);
}

void TokenTable::insert(Token token, uint64_t now_ns) {
  by_age_.push_back(std::move(token));
  by_digest_[by_age_.back().digest] = std::prev(by_age_.end());
  expire(now_ns);
}

std::shared_ptr<const Identity> TokenTable::find(std::string_view token, uint64_t now_ns) {
  expire(now_ns);
  const auto found = by_digest_.find(digest_of(token));
  if (found == by_digest_.end()) return nullptr;
  const auto at = found->second;
  if (now_ns - at->since_ns > ttl_ns_) return nullptr;  // one that arrived late is not in order of age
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

}  // namespace quorate::auth
