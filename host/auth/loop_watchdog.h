// Logs the name of an auth plugin that blocks the loop. Such a call cannot be cancelled, and the member
// serves nobody until it returns.
#pragma once

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "host/log/log.h"
#include "host/loop/lanes.h"

namespace quorate::host {

class LoopWatchdog {
 public:
  // Starts a thread. `log` must outlive it.
  explicit LoopWatchdog(LogSink* log)
      : log_(log), thread_([this](const std::stop_token& stop) { watch(stop); }) {}

  // [loop] `plugin_name` must outlive the watchdog.
  void enter(const std::string* plugin_name) {
    calls_.fetch_add(1, std::memory_order_relaxed);
    current_.store(plugin_name, std::memory_order_release);
  }
  void leave() { current_.store(nullptr, std::memory_order_release); }

 private:
  // Counts ticks, so that a pause of the whole process is not blamed on the plugin.
  void watch(const std::stop_token& stop) {
    constexpr int kTicksUntilLog = 2;
    become_helper_thread("auth-watchdog");
    std::mutex mutex;
    std::condition_variable_any wake;
    std::unique_lock lock(mutex);
    uint64_t seen = 0;
    int ticks = 0;
    while (!wake.wait_for(lock, stop, std::chrono::seconds(1), [&] { return stop.stop_requested(); })) {
      const std::string* name = current_.load(std::memory_order_acquire);
      const uint64_t calls = calls_.load(std::memory_order_relaxed);
      ticks = name != nullptr && calls == seen ? ticks + 1 : 0;
      seen = calls;
      if (ticks != kTicksUntilLog) continue;
      log_->write(plugin::LogLevel::kError, "host/auth",
                  "an auth plugin blocks the member in identify() or authorize(), which must return at once",
                  json_fields({{"plugin", *name}}));
    }
  }

  LogSink* const log_;
  std::atomic<uint64_t> calls_{0};
  std::atomic<const std::string*> current_{nullptr};
  std::jthread thread_;  // last: it uses the rest
};

}  // namespace quorate::host
