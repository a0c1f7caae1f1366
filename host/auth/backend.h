// The host's AuthBackend: bcrypt, the plugins of the [[auth]] list, and the audit log.
#pragma once

#include <map>
#include <memory>

#include "libs/io/log/audit_log.h"
#include "quorate/auth.h"
#include "quorate/runtime.h"

namespace quorate::host {

class LogSink;

// An entry of the [[auth]] list. Its root object may offer any of the auth interfaces.
struct AuthPlugin {
  std::string name;  // "auth-tls"
  bool has_options = false;
  plugin::Ref<plugin::Object> root;

  // The interface T, or null. It lives as long as `root`.
  template <typename T>
  T* query() const {
    return static_cast<T*>(root->query(T::kId));
  }
};

struct AuthBackendOptions {
  uint32_t bcrypt_cost = 10;
  uint32_t bcrypt_threads = 1;
  std::vector<AuthPlugin> plugins;  // asked in this order
  uint64_t plugin_timeout_ns = 5'000'000'000;
  size_t token_cache_bytes = 16u << 20;
  AuditLog* audit_log = nullptr;  // borrowed; null: none
  bool audits_reads = true;
  bool audits_results = false;
  LogSink* log = nullptr;  // borrowed; null: a plugin that blocks the loop is not logged
};

class HostAuthBackend : public AuthBackend {
 public:
  // `executor` must exist until stop().
  static std::unique_ptr<HostAuthBackend> make(Executor* executor, const AuthBackendOptions& options);

  // Drops the callbacks that have not run, and all later ones. Call it after the loop's last iteration, while
  // what the callbacks refer to still exists. Notifies the plugins, and waits a moment for them.
  virtual void stop() = 0;
  // For each plugin (0 if it has no worker threads): the age of the oldest call that it has not completed
  // or not returned from, even if the client was refused long ago.
  virtual std::map<std::string, double> oldest_call_seconds() const = 0;
  // Has the plugins reload, in the background.
  virtual void reload() = 0;

  struct Counts {
    uint64_t refusals = 0, errors = 0;
    std::map<std::string, uint64_t> own;  // what the plugin exports
    double failing_seconds = 0;           // see FailureStreak
    double latency_seconds = 0;           // of its slowest interface; see RecentDurations
  };
  virtual std::map<std::string, Counts> counts() const = 0;
};

}  // namespace quorate::host
