// Reports a write of the WAL that hangs, and ends the process if it lasts. It needs a thread, because a
// follower or a single member may be syncing on the event loop.
#pragma once

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

#include "host/log/log.h"

namespace quorate::host {

class WalWatchdog {
 public:
  // Starts the thread. `log` must outlive it. A `timeout` of 0 or less: it never exits.
  WalWatchdog(LogSink* log, std::string directory, std::chrono::nanoseconds timeout);

  // For NodeEnvironment::log_write_began.
  std::atomic<uint64_t>* write_began() { return &write_began_; }

 private:
  void watch(const std::stop_token& stop);

  LogSink* const log_;
  const std::string directory_;
  const std::chrono::nanoseconds timeout_;
  std::atomic<uint64_t> write_began_{0};
  std::jthread thread_;  // last: it uses the rest
};

}  // namespace quorate::host
