#include "host/auth/lifecycle.h"

#include "host/auth/exception_barrier.h"
#include "libs/io/log/log.h"
#include "quorate/plugin/auth_lifecycle.h"

namespace quorate::host {

void PluginLifecycle::reload() {
  if (entry.query<plugin::AuthReload>() == nullptr) return;
  const auto log_result = [log = log_, name = entry.name](const plugin::Status& status) {
    if (log == nullptr) return;
    if (status.ok())
      return log->write(plugin::LogLevel::kInfo, "host/auth", "reloaded an auth plugin",
                        json_fields({{"plugin", name}}));
    log->write(plugin::LogLevel::kError, "host/auth", "cannot reload an auth plugin; it keeps its state",
               json_fields({{"plugin", name}, {"error", status.text()}}));
  };
  if (is_queued_->exchange(true)) return;
  const bool has_thread = thread_.submit([kept = entry, shared = state, is_queued = is_queued_, log_result] {
    *is_queued = false;
    plugin::Status status;
    const plugin::Status escaped =
        call_behind_barrier([&] { status = kept.query<plugin::AuthReload>()->reload(); });
    if (!escaped.ok()) {
      shared->has_thrown = true;
      status = escaped;
    }
    ++(status.ok() ? shared->reloads : shared->errors);
    log_result(status);
  });
  if (has_thread) return;
  *is_queued_ = false;
  log_result({plugin::Code::kRetryable, "cannot start a thread"});
}

std::future<void> PluginLifecycle::stop() {
  std::packaged_task<void()> task(
      [kept = entry] { (void)call_behind_barrier([&] { kept.query<plugin::AuthStop>()->stop(); }); });
  std::future<void> stopped = task.get_future();  // also ready if the task is dropped
  if (entry.query<plugin::AuthStop>() != nullptr) thread_.submit(std::move(task));
  return stopped;
}

}  // namespace quorate::host
