// The log of a command that runs for long: lines in the server's JSON format, on standard error.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <string>

namespace quorate::ctl {

// [thread-safe] Such commands retry, so a line is not repeated within 30 s.
class AgentLog {
 public:
  explicit AgentLog(std::string name) : name_(std::move(name)) {}

  void info(const std::string& message) { write(false, message, {}); }
  void warn(const std::string& message, const std::string& error = {}) { write(true, message, error); }
  // False if `action` throws, which is logged.
  bool attempt(const std::string& failure_message, const std::function<void()>& action);

 private:
  void write(bool is_warning, const std::string& message, const std::string& error);

  const std::string name_;
  std::mutex mutex_;
  std::map<std::string, std::chrono::steady_clock::time_point> recent_;
};

}  // namespace quorate::ctl
