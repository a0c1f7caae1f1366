// Reports a write of the WAL that hangs, and ends the process if it lasts. The loop cannot do that, because a
// follower or a single member may be syncing on the event loop.
#pragma once

#include <atomic>
#include <chrono>
#include <string>

#include "libs/io/log/log.h"
#include "libs/io/watchdog/hang_rule.h"
#include "libs/io/watchdog/probe.h"

namespace quorate::host {

class WalWatchdog {
 public:
  // `log` must outlive it. A `timeout` of 0 or less: it never exits.
  WalWatchdog(LogSink* log, std::string directory, std::chrono::nanoseconds timeout);

  // For NodeEnvironment::log_write_began.
  std::atomic<uint64_t>* write_began() { return &write_began_; }
  // For NodeEnvironment::running_ns. To the loop, a sync that blocks it looks like a pause of the process.
  const std::atomic<uint64_t>* running_ns() const { return &running_ns_; }

 private:
  static constexpr std::chrono::seconds kTick{1};
  static constexpr std::chrono::nanoseconds kStep = std::chrono::milliseconds(100);
  void on_tick();

  LogSink* const log_;
  const std::string directory_;
  const std::chrono::nanoseconds timeout_;
  std::atomic<uint64_t> write_began_{0};
  std::atomic<uint64_t> running_ns_{0};
  Probe running_probe_{kStep, [this] { running_ns_ += kStep.count(); }};
  uint64_t seen_ = 0;
  Hang hang_;
  Probe probe_{kTick, [this] { on_tick(); }};  // last: it uses the rest
};

}  // namespace quorate::host
