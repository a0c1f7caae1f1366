#include "tools/ctl/agent_log.h"

#include "libs/io/log/log.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {

bool AgentLog::attempt(const std::string& failure_message, const std::function<void()>& action) {
  try {
    action();
    return true;
  } catch (const std::exception& error) {
    warn(failure_message, error.what());
    return false;
  }
}

void AgentLog::write(bool is_warning, const std::string& message, const std::string& error) {
  const std::lock_guard lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(recent_, [&](const auto& entry) { return now - entry.second > std::chrono::seconds(30); });
  if (!recent_.emplace(message + error, now).second) return;
  const std::chrono::nanoseconds time = std::chrono::system_clock::now().time_since_epoch();
  print_error(host::format_line(host::LogFormat::kJson,
                                is_warning ? plugin::LogLevel::kWarn : plugin::LogLevel::kInfo, time.count(),
                                name_, message, error.empty() ? "" : host::json_fields({{"error", error}})) +
              "\n");
}

}  // namespace quorate::ctl
