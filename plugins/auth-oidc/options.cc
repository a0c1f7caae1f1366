#include "options.h"

#include <algorithm>
#include <set>

#include "quorate/plugin/auth.h"
#include "quorate/plugin/duration.h"
#include "quorate/plugin/options.h"
#include "token.h"

namespace quorate::oidc {
namespace {

using plugin::Code;
using plugin::Status;

constexpr size_t kMaxProviders = 16;  // each has a thread
constexpr size_t kMaxProviderNameBytes = 64;

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }
Status wrong(std::string_view name, std::string_view value, const char* problem) {
  return invalid("option " + std::string(name) + ": " + in_quotes(value) + " " + problem);
}

Status set_interval(const char* name, const std::string& text, uint64_t* out) {
  constexpr uint64_t kMinNs = 10'000'000, kMaxNs = 24 * 3'600'000'000'000;
  *out = plugin::parse_duration(text, kMaxNs).value_or(0);
  return *out >= kMinNs ? Status() : wrong(name, text, "is not a duration from 10ms to 24h, such as 5m");
}

Status add_rule(const std::string& role, const std::string& text, ProviderOptions* out) {
  const std::string name = "roles." + role;
  const size_t equals = text.find('=');
  if (equals == std::string::npos || equals == 0 || equals + 1 == text.size())
    return wrong(name, text, "is not CLAIM=VALUE, such as groups=developers");
  if (text[equals - 1] == ' ' || text[equals + 1] == ' ')
    return wrong(name, text, "has a space beside its =");
  Rule rule{role, text.substr(0, equals), text.substr(equals + 1), text.back() == '*'};
  if (rule.is_prefix) rule.value.pop_back();
  if (rule.value.find('*') != std::string::npos) return wrong(name, text, "has a * that is not at its end");
  if (role.size() > plugin::kMaxNameBytes)
    return invalid("option roles: a role's name has at most 1024 bytes");
  out->rules.push_back(std::move(rule));
  return {};
}

Status check_values(const ProviderOptions& provider) {
  if (!provider.keys_url.empty() && !provider.keys_url.starts_with("https://"))
    return wrong("keys-url", provider.keys_url, "does not begin with https://");
  for (const std::string& algorithm : provider.algorithms) {
    if (!is_supported(algorithm))
      return wrong("algorithms", algorithm, "is not RS, PS or ES followed by 256, 384 or 512");
  }
  if (provider.algorithms.empty()) return invalid("option algorithms: is empty; name one, such as RS256");
  if (std::ranges::count(provider.audiences, "") != 0) return invalid("option audience: has an empty item");
  if (provider.username_claim.empty())
    return invalid("option username-claim: is empty; name one, such as sub");
  return {};
}

// `option` is named without its provider.
Status set_option(const plugin::Option& option, plugin::HostServices* host, ProviderOptions* out) {
  std::string interval;
  bool rechecks_streams = false;
  std::map<std::string, std::vector<std::string>> roles;
  const Status status = plugin::OptionTable()
                            .text("issuer", &out->issuer)
                            .list("audience", &out->audiences)
                            .lists("roles", &roles)
                            .list("algorithms", &out->algorithms)
                            .text("username-claim", &out->username_claim)
                            .text("keys-url", &out->keys_url)
                            .path("keys-file", &out->keys_file)
                            .path("ca-file", &out->ca_file)
                            .path("bearer-token-file", &out->bearer_token_file)
                            .text("refresh-interval", &interval)
                            .text("refetch-interval", &interval)
                            .boolean("recheck-streams", &rechecks_streams)
                            .apply({&option, 1}, host);
  if (!status.ok()) return status;
  const std::string_view name = plugin::name_of(option);
  if (name == "recheck-streams") out->rechecks_streams = rechecks_streams;
  if (name == "refresh-interval")
    return set_interval("refresh-interval", interval, &out->refresh_interval_ns);
  if (name == "refetch-interval")
    return set_interval("refetch-interval", interval, &out->refetch_interval_ns);
  for (const auto& [role, rules] : roles) {
    for (const std::string& rule : rules)
      if (Status s = add_rule(role, rule, out); !s.ok()) return s;
  }
  return check_values(*out);
}

Status check_complete(const ProviderOptions& provider) {
  if (provider.issuer.empty()) return invalid("the option issuer is missing; it is the tokens' claim iss");
  if (provider.audiences.empty())
    return invalid("the option audience is missing; it is the tokens' claim aud");
  if (provider.rules.empty())
    return invalid("no claim is mapped to a role, so every token would be refused; set roles.ROLE");
  if (!provider.keys_url.empty() && !provider.keys_file.empty())
    return invalid("set either the option keys-url or keys-file");
  if (provider.keys_url.empty() && provider.keys_file.empty() && !provider.issuer.starts_with("https://"))
    return wrong("issuer", provider.issuer, "does not begin with https://, so set keys-url or keys-file");
  std::set<std::string_view> roles;
  for (const Rule& rule : provider.rules) roles.insert(rule.role);
  return roles.size() > plugin::kMaxGroups ? invalid("the option roles has more than 256 roles") : Status();
}

Status of_provider(const std::string& name, const Status& status) {
  return status.ok() ? status : invalid("provider " + name + ": " + status.text());
}

}  // namespace

Status parse_options(plugin::View<plugin::Option> given, plugin::HostServices* host, Options* out) {
  for (const plugin::Option& option : given) {
    const std::string_view key = plugin::name_of(option);
    const size_t dot = key.find('.');
    const std::string name(key.substr(0, dot));
    if (dot == std::string_view::npos || name == "roles")
      return invalid("unknown option " + in_quotes(key) +
                     "; put each provider's options in a table with a name " +
                     "of your choice, such as [auth.options.company]");
    // A user's name is "PROVIDER:NAME", so a colon would let two providers' names collide.
    if (name.empty() || name.size() > kMaxProviderNameBytes || name.find(':') != std::string::npos)
      return wrong(key, name, "is not a provider's name, which has 1 to 64 bytes and no colon");
    ProviderOptions& provider = (*out)[name];
    provider.name = name;
    const plugin::Option own{{option.key.data + dot + 1, option.key.size - dot - 1}, option.value};
    if (Status s = set_option(own, host, &provider); !s.ok()) return of_provider(name, s);
  }
  return {};
}

Status check_complete(const Options& options) {
  if (options.empty())
    return invalid("no provider is configured; add a table such as [auth.options.company]");
  if (options.size() > kMaxProviders) return invalid("more than 16 providers are configured");
  std::set<std::string_view> issuers;
  for (const auto& [name, provider] : options) {
    if (Status s = check_complete(provider); !s.ok()) return of_provider(name, s);
    if (!issuers.insert(provider.issuer).second)
      return of_provider(name,
                         invalid("another provider has the same issuer; use one, with a list of audiences"));
  }
  return {};
}

}  // namespace quorate::oidc
