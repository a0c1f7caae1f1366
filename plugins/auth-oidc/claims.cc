#include "claims.h"

#include <algorithm>

#include "quorate/plugin/auth.h"

namespace quorate::oidc {
namespace {

using plugin::Code;
using plugin::Status;

// A provider whose clock is ahead issues tokens that begin in the future.
constexpr double kClockSkewSeconds = 60;

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }

// A dot in `path` leads into an object, but may also be part of a name, as in "kubernetes.io.namespace".
const json_t* find_path(const json_t* object, std::string_view path) {
  if (!json_is_object(object)) return nullptr;
  if (const json_t* whole = json_object_getn(object, path.data(), path.size())) return whole;
  for (size_t dot = path.find('.'); dot != std::string_view::npos; dot = path.find('.', dot + 1)) {
    if (const json_t* inner = find_path(json_object_getn(object, path.data(), dot), path.substr(dot + 1)))
      return inner;
  }
  return nullptr;
}

// Many providers let users enter any address, so one counts only if it is verified.
const json_t* find_claim(const json_t* claims, std::string_view path) {
  const json_t* verified = json_object_get(claims, "email_verified");
  if (path == "email" && !json_is_true(verified) && text_of(verified) != "true") return nullptr;
  return find_path(claims, path);
}

// The texts of a string, a boolean or an integer, or of a list of them.
std::vector<std::string> values_of(const json_t* claim) {
  std::vector<std::string> values;
  const bool is_list = json_is_array(claim);
  for (size_t i = 0; i < (is_list ? json_array_size(claim) : 1); ++i) {
    const json_t* item = is_list ? json_array_get(claim, i) : claim;
    if (json_is_string(item)) values.emplace_back(text_of(item));
    if (json_is_boolean(item)) values.emplace_back(json_is_true(item) ? "true" : "false");
    if (json_is_integer(item)) values.push_back(std::to_string(json_integer_value(item)));
  }
  return values;
}

// A provider signs logout tokens like ID tokens, with the same issuer, audience and subject.
// The event is required in them, and the type only recommended.
bool is_logout_token(const Token& token) {
  const json_t* events = json_object_get(token.claims.get(), "events");
  if (json_object_get(events, "http://schemas.openid.net/event/backchannel-logout") != nullptr) return true;
  std::string type(text_at(token.header.get(), "typ"));
  for (char& c : type) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return type == "logout+jwt" || type == "application/logout+jwt";
}

Status check_header(const json_t* header, const ProviderOptions& provider) {
  const std::string_view algorithm = text_at(header, "alg");
  if (std::ranges::count(provider.algorithms, algorithm) == 0)
    return invalid("the token's algorithm " + in_quotes(algorithm) + " is not in the option algorithms");
  if (json_object_get(header, "crit") != nullptr) return invalid("the token has a critical header extension");
  return {};
}

Status check_audience(const json_t* claims, const ProviderOptions& provider) {
  const std::vector<std::string> audiences = values_of(json_object_get(claims, "aud"));
  if (audiences.empty()) return invalid("the token has no claim aud");
  if (std::ranges::find_first_of(audiences, provider.audiences) != audiences.end()) return {};
  return invalid("the token's audience " + in_quotes(audiences[0]) + " is not in the option audience");
}

Status check_times(const json_t* claims, uint64_t now_unix_s, uint64_t* expires_unix_s) {
  const auto now = static_cast<double>(now_unix_s);
  const json_t* expires = json_object_get(claims, "exp");
  const json_t* begins = json_object_get(claims, "nbf");
  if (!json_is_number(expires)) return invalid("the token has no claim exp");
  *expires_unix_s = static_cast<uint64_t>(std::clamp(json_number_value(expires), 0.0, 1e18));
  if (*expires_unix_s <= now_unix_s) return invalid("the token has expired");
  if (begins != nullptr && (!json_is_number(begins) || json_number_value(begins) > now + kClockSkewSeconds))
    return invalid("the token is not valid yet; compare this machine's clock with the provider's");
  return {};
}

}  // namespace

Status read_user(const Token& token, const ProviderOptions& provider, uint64_t now_unix_s, User* out) {
  const json_t* claims = token.claims.get();
  if (Status s = check_header(token.header.get(), provider); !s.ok()) return s;
  if (is_logout_token(token))
    return invalid("the token is a logout token; pass an ID token or an access token");
  if (Status s = check_audience(claims, provider); !s.ok()) return s;
  if (Status s = check_times(claims, now_unix_s, &out->expires_unix_s); !s.ok()) return s;
  const std::string_view name = text_of(find_claim(claims, provider.username_claim));
  if (name.empty())
    return invalid("the token has no claim " + provider.username_claim +
                   (provider.username_claim == "email" ? " with email_verified" : "") + " to name its user");
  out->name = provider.name + ":" + std::string(name);
  if (out->name.size() > plugin::kMaxNameBytes) return invalid("the token's user name is over 1024 bytes");
  for (const Rule& rule : provider.rules) {
    for (const std::string& value : values_of(find_claim(claims, rule.claim)))
      if (rule.is_prefix ? value.starts_with(rule.value) : value == rule.value) out->roles.insert(rule.role);
  }
  if (out->roles.empty())
    return invalid("no rule in the option roles matches the token of " + in_quotes(name));
  return {};
}

}  // namespace quorate::oidc
