// Gets a provider's keys: from a file, from a URL, or by OpenID Connect discovery. libcurl does the HTTPS.
#pragma once

#include <atomic>
#include <chrono>

#include "options.h"
#include "token.h"

namespace quorate::oidc {

// [thread-safe] Every method may block.
class KeySource {
 public:
  // Both are borrowed.
  KeySource(const ProviderOptions* provider, plugin::Files* files) : provider_(*provider), files_(files) {}

  // Call it once, first. Checks the files that the options name, and uses no network.
  plugin::Status prepare() const;
  // Takes at most 4 s. An error names the URL or the file, and the cause.
  plugin::Status fetch(KeySet* out) const;
  // Makes a fetch that is running, and all later ones, fail within a second.
  void cancel() { is_cancelled_ = true; }

 private:
  using Deadline = std::chrono::steady_clock::time_point;

  plugin::Status read_file(const char* option, const std::string& path, std::string* out) const;
  plugin::Status read_bearer_token(std::string* out) const;
  plugin::Status get(const std::string& url, Deadline deadline, std::string* body) const;
  plugin::Status discover(Deadline deadline, std::string* keys_url) const;

  const ProviderOptions& provider_;
  plugin::Files* const files_;
  std::atomic<bool> is_cancelled_{false};
};

}  // namespace quorate::oidc
