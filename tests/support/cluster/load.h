// Clients that change and read a few keys of a cluster, all the time and whatever happens to it, and remember
// every call.
#pragma once

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "support/cluster/cluster.h"
#include "support/cluster/history.h"

namespace quorate::test {

struct LoadOptions {
  int clients = 6;
  int keys = 12;          // few, so that clients meet
  Millis patience{1000};  // of a call
  // Between two calls of a client.
  Millis pause{env_or("QUORATE_SOAK", "").empty() ? 15 : 3};
  bool only_puts = false;  // each its own key: how long writing stops is all that is asked
  uint64_t seed = 1;
};

int64_t now_ns();  // the clock of all times here

class Load {
 public:
  // Client i begins at endpoint i; one that fails is left for the next.
  Load(std::vector<std::string> endpoints, const LoadOptions& options = {});
  ~Load() { stop(); }
  void stop();

  // [thread-safe] Where to go from now on.
  void set_endpoints(std::vector<std::string> endpoints);
  // [thread-safe] Acknowledged changes so far.
  uint64_t changes() const { return changes_; }
  // Waits until `count` more changes have been acknowledged.
  bool progress(uint64_t count = 50, Millis limit = Millis(30000)) const;

  // After stop():
  const std::vector<Operation>& history() const { return history_; }
  // Errors by "code: text", and how often each came.
  const std::map<std::string, int>& errors() const { return errors_; }
  // Errors that no client may see from a cluster that keeps its majority: all but Unavailable, which says
  // "try again".
  std::string unexpected_errors() const;

  // The longest time around a moment in which no change was acknowledged to anybody, within `window` after
  // it. [thread-safe]
  Millis longest_gap(int64_t from_ns, Millis window) const;

 private:
  class Client;
  std::string endpoint(size_t number) const;
  void take(Operation operation, const grpc::Status& status);

  const LoadOptions options_;
  mutable std::mutex mutex_;  // of what follows, while clients run
  std::vector<std::string> endpoints_;
  std::vector<Operation> history_;
  std::vector<int64_t> acknowledged_ns_;  // of changes
  std::map<std::string, int> errors_;
  std::atomic<uint64_t> changes_{0};
  std::atomic<bool> stopped_{false};
  std::vector<std::thread> threads_;
};

// Every change of a member's store, from the first revision to `to`, as its watch tells them.
std::string read_log(const std::shared_ptr<grpc::Channel>& channel, int64_t to,
                     std::vector<LoggedChange>* log);

// After the load has stopped: all members tell one history, hold the same data, and what clients saw fits it.
// The first contradiction, or empty. Also sees whether it would notice: a read that is given an older one's
// answer must not pass.
std::string check_cluster(Cluster& cluster, const Load& load);

}  // namespace quorate::test
