// Reports a write of the WAL that hangs, and ends the process if it lasts. The loop cannot do that, because a
// follower or a single member may be syncing on the event loop.
#pragma once

#include <atomic>
#include <chrono>
#include <string>

#include "host/log/log.h"
#include "host/watchdog/hang_rule.h"
#include "host/watchdog/probe.h"

namespace quorate::host {

class WalWatchdog {
 public:
  // `log` must outlive it. A `timeout` of 0 or less: it never exits.
  WalWatchdog(LogSink* log, std::string directory, std::chrono::nanoseconds timeout);

  // For NodeEnvironment::log_write_began.
  std::atomic<uint64_t>* write_began() { return &write_began_; }

 private:
  static constexpr std::chrono::seconds kTick{1};
  void on_tick();

  LogSink* const log_;
  const std::string directory_;
  const std::chrono::nanoseconds timeout_;
  std::atomic<uint64_t> write_began_{0};
  uint64_t seen_ = 0;
  Hang hang_;
  Probe probe_{kTick, [this] { on_tick(); }};  // last: it uses the rest
};

}  // namespace quorate::host
