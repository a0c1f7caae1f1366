// What the examples share: connecting, and giving up on an error.
#pragma once

#include <quorate/client/concurrency.h>

#include <cstdio>
#include <cstdlib>
#include <string>

namespace qc = quorate::client;

inline constexpr std::chrono::seconds kTtl(10);

[[noreturn]] inline void die(const std::string& message) {
  std::fprintf(stderr, "%s\n", message.c_str());
  std::_Exit(1);
}

inline void print(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

template <class T>
T must(qc::Result<T> result) {
  if (!result.ok()) die(result.status().to_string());
  return std::move(*result);
}

// `endpoints` is a list such as "10.0.0.1:2379,10.0.0.2:2379".
inline qc::Client connect_to(const std::string& endpoints) {
  qc::Options options;
  options.endpoints.emplace_back();
  for (const char c : endpoints) {
    if (c == ',') {
      options.endpoints.emplace_back();
    } else {
      options.endpoints.back() += c;
    }
  }
  options.dial_timeout = std::chrono::seconds(10);
  options.request_timeout = std::chrono::seconds(30);
  return must(qc::Client::connect(options));
}

// Sends a transaction until its outcome is known. Its conditions must make a second application harmless.
inline qc::Result<qc::TxnResponse> commit(const qc::Client& client, const qc::Txn& txn) {
  for (;;) {
    qc::Result<qc::TxnResponse> result = client.txn(txn, {.timeout = std::chrono::seconds(3)});
    const qc::Code code = result.status().code;
    if (code != qc::Code::kUnavailable && code != qc::Code::kDeadlineExceeded) return result;
  }
}
