// Standard streams, prompts, progress bars, signals and child processes. Errors are thrown as Failure.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace quorate::ctl {

// [thread-safe] Unbuffered, so that a pipe sees each event when it happens.
void print(std::string_view text);
void print_error(std::string_view text);  // to stderr; never throws

// The height of the terminal that is the standard output. 0: it is none, or cannot be redrawn.
size_t terminal_lines();
size_t terminal_columns();  // 0: unknown
// Replaces what that terminal shows. Lines that are too long are cut.
void redraw(std::string_view text);

std::string read_stdin();  // all of it
// The next line without its LF or CRLF, and the first without a byte order mark. Nothing at the end.
std::optional<std::string> read_line();
// Whether standard input has more than white space that can be read without waiting. Consumes that white
// space.
bool has_pending_input();
// Reads a line without echo; empty at the end of the input. The prompt goes to stderr.
std::string read_password(std::string_view prompt);

// Runs a program from the PATH with more variables (NAME=value) and waits for it. Returns its exit code, or
// 128 plus the signal that killed it. `started` gets its process id.
int run_process(const std::vector<std::string>& argv, const std::vector<std::string>& variables,
                const std::function<void(int pid)>& started = {});

// Lets SIGINT and SIGTERM end a container's first process, for which the kernel has no default action.
void end_on_signals();

// While it exists, the first SIGINT or SIGTERM calls `handler` on another thread instead of ending the
// process. Another one, half a second later, ends it. At most one object at a time.
class SignalHandler {
 public:
  explicit SignalHandler(std::function<void(int signal)> handler);
  ~SignalHandler();
  bool raised() const { return raised_; }
  // Until a signal has been handled. At most once.
  void wait() { thread_.join(); }

 private:
  std::atomic<bool> raised_ = false;
  std::thread thread_;
};

// Shown on stderr while it exists, if that is a terminal.
class ProgressBar {
 public:
  enum class Unit { kItems, kBytes };
  explicit ProgressBar(std::string label, Unit unit = Unit::kItems);
  ~ProgressBar();
  // [thread-safe] While the total is 0 the bar only shows activity.
  void set(uint64_t done, uint64_t total);

 private:
  std::string line(uint64_t frame) const;

  const std::string label_;
  const Unit unit_;
  std::atomic<uint64_t> done_ = 0, total_ = 0;
  std::atomic<bool> finished_ = false;
  std::thread thread_;
};

}  // namespace quorate::ctl
