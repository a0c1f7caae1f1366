// One member of a local cluster as a child process. Use it on the main thread only: the kernel sends the
// child SIGTERM when the thread that started it ends. Errors are thrown as Failure.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace quorate::ctl::local_cluster {

class MemberProcess {
 public:
  // Does not start it. Its output is appended to the file `log`.
  MemberProcess(std::string name, std::vector<std::string> argv, std::string log)
      : name_(std::move(name)), argv_(std::move(argv)), log_(std::move(log)) {}

  const std::string& name() const { return name_; }
  const std::string& log() const { return log_; }
  pid_t pid() const { return pid_; }
  bool is_running() const { return pid_ != 0; }  // until reap() has seen its end
  bool is_ready() const { return is_ready_; }    // as of the last read_log()

  void start();
  void send(int signal) const;
  // The wait status, once, if the process has ended. Does not wait.
  std::optional<int> reap();
  // Looks for the line with which the member begins to serve clients.
  void read_log();
  // The last few lines that it has logged since start().
  std::string end_of_log() const;

 private:
  std::string read_tail(size_t max_bytes) const;

  std::string name_;
  std::vector<std::string> argv_;
  std::string log_;
  int64_t log_start_ = 0;
  pid_t pid_ = 0;
  bool is_ready_ = false;
};

// "exited with code 1", "was killed by SIGKILL"
std::string describe_end(int wait_status);

}  // namespace quorate::ctl::local_cluster
