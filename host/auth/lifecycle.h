// Reloads and stops one auth plugin, on a thread of its own.
#pragma once

#include <atomic>
#include <future>

#include "host/auth/backend.h"
#include "host/auth/detached_pool.h"
#include "host/auth/failure_streak.h"

namespace quorate::host {

// What all interfaces of one plugin share, and their threads.
struct PluginState {
  std::atomic<bool> has_thrown{false};  // an exception has escaped from it
  std::atomic<uint64_t> refusals{0}, errors{0}, reloads{0};
  FailureStreak failures;  // [loop]
};

class PluginLifecycle {
 public:
  // `log` may be null, and must otherwise live as long as the process.
  PluginLifecycle(AuthPlugin given, LogSink* log) : entry(std::move(given)), log_(log) {}

  // [thread-safe, no-block]
  void reload();
  // Once. The result is ready when the plugin has stopped.
  std::future<void> stop();

  const AuthPlugin entry;
  const std::shared_ptr<PluginState> state = std::make_shared<PluginState>();

 private:
  LogSink* const log_;
  const std::shared_ptr<std::atomic<bool>> is_queued_ = std::make_shared<std::atomic<bool>>(false);
  DetachedPool thread_{"auth-reload", 1};
};

}  // namespace quorate::host
