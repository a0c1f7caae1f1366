// A rate-limited load whose live data has a constant size: static values, overwrites of small and large ones,
// values that live long, compactions, leases, watches and logins. It uses one connection at a time.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "support/process.h"

namespace quorate::test {

// [thread-safe] Runs on a thread of its own from construction to destruction. A round that fails is repeated
// on another member. It logs in as root once authentication is enabled.
class SteadyLoad {
 public:
  static constexpr const char* kRootPassword = "steady";

  struct Shape {
    Millis period;             // of a round, at least
    uint64_t static_values;    // of 8 KiB, and four times as many of 900 bytes
    uint64_t large_values;     // of 32 KiB, overwritten in each round
    uint64_t long_lived_keys;  // of 5 KB; each round overwrites one of them
  };

  SteadyLoad(const Shape& shape, std::vector<std::string> endpoints);
  ~SteadyLoad();

  void set_endpoints(std::vector<std::string> endpoints);
  uint64_t rounds() const { return rounds_; }
  uint64_t logins() const { return logins_; }
  uint64_t peak_bytes_in_use() const { return peak_bytes_in_use_; }  // dbSizeInUse
  // Not empty: no member completed a round for two minutes, and the load has stopped.
  std::string error() const;

 private:
  class Session;

  void run();
  bool retry(const std::function<void(Session&)>& work);
  bool preload(const std::string& prefix, uint64_t count, size_t size);
  void round(Session& session);
  std::string value(size_t size);

  const Shape shape_;
  mutable std::mutex mutex_;  // guards the next two
  std::vector<std::string> endpoints_;
  std::string error_;
  std::atomic<bool> stopping_{false};
  std::atomic<uint64_t> rounds_{0};
  std::atomic<uint64_t> logins_{0};
  std::atomic<uint64_t> peak_bytes_in_use_{0};
  // Of the thread:
  std::unique_ptr<Session> session_;
  uint64_t sessions_ = 0;
  std::string noise_;
  uint64_t values_ = 0;
  int64_t next_compaction_ = 0;  // revision
  std::thread thread_;
};

}  // namespace quorate::test
