// One provider's latest keys. A thread of its own fetches them: at the start, periodically, and when a token
// needs a key that is unknown. A fetch that fails leaves the keys as they were.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "key_source.h"

namespace quorate::oidc {

// [thread-safe, no-block] but for start() and the destructor.
class KeyCache {
 public:
  struct State {
    std::shared_ptr<const KeySet> keys = std::make_shared<const KeySet>();
    plugin::Status last_fetch;
  };
  // Must not throw.
  using Waiter = std::function<void(const State&)>;

  // All are borrowed. `log` may be null.
  KeyCache(const ProviderOptions* provider, plugin::Files* files, plugin::Log* log)
      : provider_(*provider), log_(log), source_(provider, files) {}
  // Waits for the thread, and fails the waiters.
  ~KeyCache();

  // Checks the files, and starts the thread without waiting for the provider.
  plugin::Status start();
  State state() const;
  // Calls `waiter` once: on the cache's thread after a fetch, or before it returns if the last fetch for an
  // unknown key is more recent than the option refetch-interval.
  void refetch(Waiter waiter);

 private:
  using Clock = std::chrono::steady_clock;

  void run();
  State fetch(State state) const;
  void report(const State& before, const State& after) const;

  const ProviderOptions& provider_;
  plugin::Log* const log_;
  KeySource source_;

  mutable std::mutex mutex_;
  std::condition_variable wakeup_;
  State state_;
  std::vector<Waiter> waiters_;
  Clock::time_point next_fetch_, next_refetch_;  // in the past at first
  bool is_fetching_ = false;
  bool is_stopping_ = false;
  std::thread thread_;
};

}  // namespace quorate::oidc
