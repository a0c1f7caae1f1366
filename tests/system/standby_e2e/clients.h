// Clients that use keys, leases and locks until they are stopped, and remember every call.
#pragma once

#include <atomic>
#include <mutex>
#include <thread>

#include "quorate/client/client.h"
#include "support/cluster/history.h"

namespace quorate::test {

int64_t steady_ns();

// Keys with the prefix "k" belong to the history. Each instance needs a name of its own.
class Clients {
 public:
  Clients(const client::Client& client, const std::string& name, bool only_puts = false);
  ~Clients() { stop(); }
  void stop();
  // Waits for so many more acknowledged writes, and for a lock unless there are only puts.
  bool progress(uint64_t writes = 50) const;

  // After stop():
  std::vector<Operation> history;
  std::string failures;

 private:
  void use_keys(const std::string& name, uint64_t seed);
  void use_locks();
  bool check(const client::Status& status);

  const client::Client client_;
  const bool only_puts_;
  std::mutex mutex_;  // of the public members
  std::atomic<uint64_t> writes_{0}, locks_{0};
  std::atomic<bool> is_stopped_{false};
  std::vector<std::thread> threads_;
};

}  // namespace quorate::test
