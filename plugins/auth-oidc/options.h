// The options of auth-oidc: one table for each provider. README.md describes them.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/plugin/abi.h"

namespace quorate::oidc {

// Grants `role` if `claim` is `value`, or is a list that has it.
struct Rule {
  std::string role, claim, value;
  bool is_prefix = false;  // `value` was followed by "*"
};

struct ProviderOptions {
  std::string name;
  std::string issuer;
  std::vector<std::string> audiences;
  std::vector<std::string> algorithms = {"RS256", "ES256"};
  std::string keys_url, keys_file;  // neither: the issuer's discovery document names the URL
  std::string ca_file, bearer_token_file;
  std::string username_claim = "sub";
  std::vector<Rule> rules;
  std::optional<bool> rechecks_streams;  // none: all streams of a token, and the watches of a login
  uint64_t refresh_interval_ns = 600'000'000'000;
  uint64_t refetch_interval_ns = 60'000'000'000;
};
using Options = std::map<std::string, ProviderOptions>;  // by name

// Accepts any subset of a valid configuration. `host` resolves relative paths, and may be null.
plugin::Status parse_options(plugin::View<plugin::Option> given, plugin::HostServices* host, Options* out);
// Whether nothing is missing or contradictory.
plugin::Status check_complete(const Options& options);

}  // namespace quorate::oidc
