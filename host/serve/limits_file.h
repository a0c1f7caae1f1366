// --limits-file, and the thread that reloads it. A wrong or missing file leaves the last good limits in
// force.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>

#include "libs/io/log/log.h"
#include "quorate/caller_limits.h"

namespace quorate::host {

class LimitsFile {
 public:
  // `log` is borrowed.
  explicit LimitsFile(LogSink* log) : log_(log) {}

  // Reads the file. With an empty path, this and start() do nothing.
  plugin::Status open(const std::string& path);
  // Calls `apply` with the limits before it returns, and on its own thread whenever they change, until
  // stop().
  void start(std::function<void(CallerLimits)> apply);
  void stop() { thread_ = {}; }

  // What open() has read, as comment lines for --check-config.
  std::string describe() const;

  bool is_invalid() const { return is_invalid_; }  // [thread-safe]
  // [thread-safe] The first 12 hexadecimal digits of the SHA-256 of the file in force. It is "none" without a
  // file, and for one that sets no limit and no quota.
  std::string digest() const;

 private:
  struct Contents {
    std::string text, error;
    bool operator==(const Contents&) const = default;
  };
  Contents read() const;
  plugin::Status parse(const Contents& contents);
  void publish();
  void keep_reloading(const std::stop_token& stop);

  LogSink* const log_;
  std::string path_;
  Contents contents_;  // as last parsed
  CallerLimits limits_;
  std::function<void(CallerLimits)> apply_;
  std::atomic<bool> is_invalid_ = false;
  mutable std::mutex digest_mutex_;
  std::string digest_;  // empty: no limits are in force
  std::jthread thread_;
};

}  // namespace quorate::host
