// The output of --audit-log: one JSON object a line, written by a thread of its own.
//
// A record that finds the queue full, or that cannot be written, is counted. The next write that succeeds
// adds the line {"ts":"...","dropped":N}.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "libs/io/log/log.h"
#include "quorate/plugin/host.h"

namespace quorate::host {

struct AuditOptions {
  bool is_stream() const { return output == "stdout" || output == "stderr"; }

  std::string output;  // a file or a stream; empty: there is no audit log
  std::optional<LogRotation> rotation;
  bool has_reads = true;
  bool has_results = false;
};

class AuditLog {
 public:
  explicit AuditLog(size_t max_queued_bytes = 16u << 20);
  ~AuditLog() { close(); }

  // Appends to the output. A file is created with mode 0600. Later errors go to `log`. Call it once.
  plugin::Status open(const AuditOptions& options, plugin::Ref<plugin::Log> log);
  // Writes what is queued, for two seconds at most, and ends the thread.
  void close();

  // [thread-safe, no-block] `record` is a JSON object on one line. Its first member becomes "ts", the time.
  void write(std::string_view record);
  // [thread-safe, no-block] Opens the path again, after the file was moved. If that fails, the old file
  // stays.
  void reopen();

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

}  // namespace quorate::host
