// Signed requests to one bucket, with the retries that Amazon documents.
#pragma once

#include <atomic>
#include <map>

#include "tools/common/curl.h"
#include "tools/ctl/archive/s3_credentials.h"
#include "tools/ctl/archive/s3_text.h"

namespace quorate::ctl::archive {

struct S3Request {
  const char* method;
  std::string name{};  // below the prefix; empty: the bucket
  std::map<std::string, std::string> query{};
  std::string_view body{};
  bool only_if_new = false;
  const char* result = nullptr;  // the root element of a success
  const Sink* sink = nullptr;    // for the body of a success; it gets each byte once
  uint64_t limit = 0;            // with a sink: only so many bytes
  bool may_repeat = true;
};

struct S3Reply {
  long status = 0;
  std::string body{}, etag{};
  std::string code{};   // of an error document
  std::string error{};  // the cause and the cure; empty: success
};

// [thread-safe]
class S3Client {
 public:
  // Throws Failure if there are no credentials.
  explicit S3Client(S3Options options) : options_(std::move(options)) {}

  const S3Options& options() const { return options_; }
  std::string location() const { return "s3://" + options_.bucket + "/" + options_.prefix; }
  // Throws what the sink throws, and Failure for the credentials.
  S3Reply send(const S3Request& request);
  // The same, but also throws the reply's error.
  S3Reply call(const S3Request& request);
  void stop_retrying() { is_stopping_ = true; }

 private:
  static constexpr long kMinConnectSeconds = 5, kMaxConnectSeconds = 30;

  struct Transfer;
  void perform(Transfer& transfer);
  void sign(Transfer& transfer, const Credentials& credentials) const;
  std::string advice(const Transfer& transfer, const Credentials& credentials) const;
  bool can_correct(const Transfer& transfer);
  bool has_bucket_in_host() const;

  const S3Options options_;
  CredentialSource credentials_{options_};
  std::atomic<bool> is_stopping_ = false, has_responded_ = false;
  std::atomic<int64_t> clock_offset_ = 0;  // of the server's clock, in seconds
  // For the look-up, the connection and TLS: twice what they last took, or were given in vain.
  std::atomic<long> connect_seconds_ = kMinConnectSeconds;
  std::mutex mutex_;
  std::vector<std::unique_ptr<tools::Curl>> idle_;
};

}  // namespace quorate::ctl::archive
