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
  // A request takes at most 4 s, or 30 s after a slow fetch. An error names the URL or the file, and the
  // cause.
  plugin::Status fetch(KeySet* out) const;
  // Makes a fetch that is running, and all later ones, fail within a second.
  void cancel() { is_cancelled_ = true; }

 private:
  plugin::Status read_file(const char* option, const std::string& path, std::string* out) const;
  plugin::Status read_bearer_token(std::string* out) const;
  plugin::Status get(const std::string& url, std::chrono::seconds timeout, std::string* body) const;
  plugin::Status discover(std::chrono::seconds timeout, std::string* keys_url) const;

  const ProviderOptions& provider_;
  plugin::Files* const files_;
  std::atomic<bool> is_cancelled_{false};
  mutable std::atomic<bool> was_slow_{false};  // a request of the latest fetch
};

}  // namespace quorate::oidc
