// Finds credentials for S3 where the AWS CLI does, except in instance metadata.
#pragma once

#include <mutex>

#include "tools/ctl/archive/store.h"
#include "tools/ctl/commands.h"

namespace quorate::ctl::archive {

struct Credentials {
  std::string id{}, secret{}, token{};
  std::string origin{};  // for messages
};

// The service that issues credentials may respond later.
struct CredentialsUnavailable : Failure {
  explicit CredentialsUnavailable(const std::string& message) : Failure(kError, message) {}
};

// [thread-safe] Errors are thrown as Failure.
class CredentialSource {
 public:
  // `options` is borrowed. Does not use the network.
  explicit CredentialSource(const S3Options& options);

  // A file is read each time. Temporary credentials are renewed after half of their lifetime.
  Credentials get();
  // The server has refused them as expired. False if there can be no others.
  bool expire();

 private:
  enum class Kind { kVariables, kFile, kWebIdentity, kContainer };
  // Both return the time of expiry, as RFC 3339.
  std::string assume_role();
  std::string ask_container_agent();

  const S3Options& options_;
  Kind kind_ = Kind::kFile;
  std::string path_ = options_.credentials_file;
  std::mutex mutex_;
  Credentials current_;
  bool was_slow_ = false;  // the latest request
  std::chrono::steady_clock::time_point renew_at_, expires_at_;
};

}  // namespace quorate::ctl::archive
