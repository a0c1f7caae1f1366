// Runs a check periodically on the one watchdog thread, which lives as long as any probe. It counts ticks and
// reads no clock, so that a pause of the process or the machine is not blamed on a call.
#pragma once

#include <chrono>
#include <functional>
#include <memory>

namespace quorate::host {

// [thread-safe]
class Probe {
 public:
  // `on_tick` must not block, and must not create or destroy a probe.
  Probe(std::chrono::nanoseconds period, std::function<void()> on_tick);
  Probe(const Probe&) = delete;
  Probe& operator=(const Probe&) = delete;
  // Waits for a tick in progress. Like the constructor, it must not run under a lock that a tick takes.
  ~Probe();

 private:
  class Thread;

  const std::chrono::nanoseconds period_;
  const std::function<void()> on_tick_;
  std::chrono::nanoseconds until_tick_;
  const std::shared_ptr<Thread> thread_;
};

}  // namespace quorate::host
