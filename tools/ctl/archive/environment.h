// What the parts of the agent share. A test supplies a virtual clock and a model of the source.
#pragma once

#include <atomic>
#include <stop_token>

#include "tools/ctl/agent_log.h"
#include "tools/ctl/archive/agent_clock.h"
#include "tools/ctl/archive/archive.h"
#include "tools/ctl/archive/source.h"

namespace quorate::ctl::archive {

struct Schedule {
  int64_t interval_ns = 0, snapshot_interval_ns = 0;
  int64_t retain_ns = 0;  // 0: for ever

  int64_t audit_interval_ns() const { return 6 * interval_ns; }
  // An older backup is unhealthy.
  int64_t max_age_ns() const { return std::max(15 * interval_ns, 5 * kSecond); }
};

// For the metrics. [thread-safe]
struct Progress {
  std::atomic<int64_t> current_ns = 0;  // the newest moment that can be restored; 0: none
  std::atomic<int64_t> revision = 0, snapshot_time_ns = 0, queued_bytes = 0, errors = 0;
};

// [thread-safe] The references are borrowed.
struct Environment {
  const Archive& archive;
  const Schedule schedule;
  AgentClock& clock;
  AgentLog& log;
  const std::function<std::unique_ptr<Source>(std::stop_token)> open_source;
  const std::stop_token stop{};
  // How background work starts. Deferred work runs in the step that collects its result.
  const std::launch launch = std::launch::async;
  Progress progress{};

  // False if `action` throws, which is logged and counted unless the agent is stopping.
  bool attempt(const std::string& failure_message, const std::function<void()>& action) {
    try {
      action();
      return true;
    } catch (const std::exception& error) {
      if (stop.stop_requested()) return false;
      ++progress.errors;
      log.warn(failure_message, error.what());
      return false;
    }
  }
};

template <typename T>
bool is_ready(const std::future<T>& result) {
  return result.valid() && result.wait_for(std::chrono::seconds(0)) != std::future_status::timeout;
}

}  // namespace quorate::ctl::archive
