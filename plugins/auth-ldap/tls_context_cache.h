// The TLS context that all logins share, until one of its files changes.
//
// [thread-safe]
#pragma once

#include <bit>
#include <mutex>

#include "connection.h"

namespace quorate::ldap {

class TlsContextCache {
 public:
  // `contents` is what the TLS files of `options` hold now.
  plugin::Status get(const Options& options, std::vector<std::string> contents, TlsContext* out) {
    const std::lock_guard lock(mutex_);
    if (contents != contents_) {
      contents_ = std::move(contents);
      context_.reset();
      requests_without_context_ = 0;
    }
    // A failure may pass, as a lack of file descriptors does, but each attempt may leak. So back off.
    if (context_ == nullptr && std::has_single_bit(++requests_without_context_))
      status_ = make_tls_context(options, &context_);
    *out = context_;
    return status_;
  }

 private:
  std::mutex mutex_;
  std::vector<std::string> contents_;
  TlsContext context_;
  plugin::Status status_;  // of the last attempt to make `context_`
  uint64_t requests_without_context_ = 0;
};

}  // namespace quorate::ldap
