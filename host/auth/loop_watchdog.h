// Logs the name of an auth plugin that blocks the loop. Such a call cannot be cancelled, and the member
// serves nobody until it returns.
#pragma once

#include <atomic>
#include <utility>

#include "libs/io/log/log.h"
#include "libs/io/watchdog/hang_rule.h"
#include "libs/io/watchdog/probe.h"

namespace quorate::host {

class LoopWatchdog {
 public:
  // `log` must outlive it.
  explicit LoopWatchdog(LogSink* log) : log_(log) {}

  // [loop] `plugin_name` must outlive the watchdog.
  void enter(const std::string* plugin_name) {
    calls_.fetch_add(1, std::memory_order_relaxed);
    current_.store(plugin_name, std::memory_order_release);
  }
  void leave() { current_.store(nullptr, std::memory_order_release); }

 private:
  static constexpr std::chrono::seconds kTick{1};

  void on_tick() {
    const std::string* name = current_.load(std::memory_order_acquire);
    const uint64_t calls = calls_.load(std::memory_order_relaxed);
    const bool is_same_call = std::exchange(seen_, calls) == calls && name != nullptr;
    hang_ = is_same_call ? after_tick(hang_, kTick, {.warning = 2 * kTick}, /*may_exit=*/false) : Hang();
    if (!is_same_call || hang_.action == Hang::Action::kNone) return;
    log_->write(plugin::LogLevel::kError, "host/auth",
                "an auth plugin blocks the member in identify() or authorize(), which must return at once",
                json_fields({{"plugin", *name}}));
  }

  LogSink* const log_;
  std::atomic<uint64_t> calls_{0};
  std::atomic<const std::string*> current_{nullptr};
  uint64_t seen_ = 0;
  Hang hang_;
  Probe probe_{kTick, [this] { on_tick(); }};  // last: it uses the rest
};

}  // namespace quorate::host
