// A command that must not outlive the lock that it runs under. Errors are thrown as Failure.
//
// A guard process stands between quoratectl and the command. It adopts the command's orphans, and stops all
// of them when its socket to quoratectl closes, which also happens if quoratectl is killed. A process group
// would not do: it would take the terminal and Ctrl-C from the command or from its caller, and children can
// leave it.
#pragma once

#include <chrono>
#include <string>
#include <vector>

namespace quorate::ctl {

class GuardedCommand {
 public:
  // Forks the guard, so the process must have no other thread yet. `grace` is the time from SIGTERM to
  // SIGKILL.
  GuardedCommand(std::vector<std::string> argv, std::chrono::milliseconds grace);
  ~GuardedCommand();
  GuardedCommand(const GuardedCommand&) = delete;
  GuardedCommand& operator=(const GuardedCommand&) = delete;

  // As run_process(), and at most once. If the command ends by itself, its children are left running.
  int run(const std::vector<std::string>& variables);
  // [thread-safe] [no-block] Stops the command and its descendants. run() returns when they have ended.
  void stop() const;

 private:
  std::vector<std::string> argv_;
  const std::chrono::milliseconds grace_;
  int guard_ = 0, socket_ = -1;
};

}  // namespace quorate::ctl
