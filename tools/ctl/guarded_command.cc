#include "tools/ctl/guarded_command.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <sstream>
#include <thread>
#include <utility>

#include "tools/ctl/commands.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

// Parents come before their children, so that a script cannot start its next step when a child dies.
std::vector<pid_t> living_descendants() {
  std::multimap<pid_t, pid_t> children;
  std::error_code error;
  // In a PID namespace without a /proc of its own, the numbers there are those of other processes.
  if (std::filesystem::read_symlink("/proc/self", error) != std::to_string(getpid())) return {};
  for (std::filesystem::directory_iterator entry("/proc", error), end; !error && entry != end;
       entry.increment(error)) {
    const std::optional<int64_t> pid = to_int(entry->path().filename().string());
    std::string text;  // PID (NAME) STATE PARENT ...
    if (!pid || !std::getline(std::ifstream(entry->path() / "stat"), text, '\0')) continue;
    std::istringstream fields(text.substr(text.rfind(')') + 1));
    char state = 0;
    pid_t parent = 0;
    if (fields >> state >> parent && state != 'Z') children.emplace(parent, static_cast<pid_t>(*pid));
  }
  std::vector<pid_t> found = {getpid()};
  for (size_t i = 0; i < found.size(); ++i) {
    while (const auto child = children.extract(found[i])) found.push_back(child.mapped());
  }
  found.erase(found.begin());
  return found;
}

// The descendants of this process, which must be a subreaper.
class ProcessTree {
 public:
  explicit ProcessTree(pid_t command) : command_(command) {}

  // Set once the command has been reaped.
  std::optional<int> exit_code() const { return exit_code_; }

  // False: no child is left.
  bool reap() {
    int status = 0;
    pid_t pid = 0;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
      if (pid != command_) continue;
      exit_code_ = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
      command_ = 0;
    }
    return pid == 0;
  }

  void stop(std::chrono::milliseconds grace) {
    constexpr std::chrono::milliseconds kPause(10);
    const auto deadline = std::chrono::steady_clock::now() + grace;
    signal_all(SIGTERM);
    while (reap() && std::chrono::steady_clock::now() < deadline) std::this_thread::sleep_for(kPause);
    // Repeated, because a process may fork between the listing and the signal.
    while (reap() && signal_all(SIGKILL)) std::this_thread::sleep_for(kPause);
    if (reap())
      print_error("Warning: cannot stop all processes of the command; some may belong to another user\n");
  }

 private:
  // False: no process got it.
  bool signal_all(int number) const {
    std::vector<pid_t> processes = living_descendants();
    if (command_ != 0 && std::ranges::count(processes, command_) == 0) processes.push_back(command_);
    return std::ranges::count_if(processes, [number](pid_t pid) { return kill(pid, number) == 0; }) != 0;
  }

  pid_t command_;  // 0: none
  std::optional<int> exit_code_;
};

// Each variable ends with a NUL, and an empty one ends the list. False: quoratectl has given up.
bool receive_variables(int socket) {
  std::string variable;
  for (char byte = 0; read(socket, &byte, 1) == 1;) {
    if (byte != 0) {
      variable += byte;
      continue;
    }
    if (variable.empty()) return true;
    const size_t equals = variable.find('=');
    setenv(variable.substr(0, equals).c_str(), variable.substr(equals + 1).c_str(), 1);
    variable.clear();
  }
  return false;
}

[[noreturn]] void report_failed_start(int socket) {
  const int error = errno;
  send(socket, &error, sizeof error, MSG_NOSIGNAL);
  _exit(kError);
}

[[noreturn]] void become_command(std::vector<std::string>& words, int socket, const sigset_t& mask) {
  prctl(PR_SET_PDEATHSIG, SIGTERM);  // in case quoratectl and the guard are killed together
  for (const int number : {SIGINT, SIGTERM}) signal(number, SIG_DFL);
  sigprocmask(SIG_SETMASK, &mask, nullptr);
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);  // as under etcdctl
  std::vector<char*> argv(words.size() + 1);
  std::ranges::transform(words, argv.begin(), [](std::string& word) { return word.data(); });
  execvp(argv[0], argv.data());
  report_failed_start(socket);
}

[[noreturn]] void become_guard(std::vector<std::string>& argv, int socket, std::chrono::milliseconds grace) {
  sigset_t signals, original;
  sigfillset(&signals);  // those for the process group are meant for the command
  sigprocmask(SIG_SETMASK, &signals, &original);
  prctl(PR_SET_NAME, "lock-guard");  // so that `killall quoratectl` spares it
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  if (!receive_variables(socket)) _exit(kError);
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  const int child_ended = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  const pid_t command = child_ended < 0 ? -1 : fork();
  if (command < 0) report_failed_start(socket);
  if (command == 0) become_command(argv, socket, original);

  ProcessTree tree(command);
  std::array<pollfd, 2> sources = {{{socket, POLLIN, 0}, {child_ended, POLLIN, 0}}};
  while (!tree.exit_code()) {
    if (poll(sources.data(), sources.size(), -1) > 0 && sources[0].revents != 0) {
      tree.stop(grace);
      sources[0].fd = -1;
    }
    signalfd_siginfo ignored{};
    (void)!read(child_ended, &ignored, sizeof ignored);
    tree.reap();
  }
  _exit(tree.exit_code().value_or(kError));
}

Failure cannot_run(const std::string& program, int error) {
  return {kError, "cannot run " + go_quote(program) + ": " + strerror(error)};
}

}  // namespace

GuardedCommand::GuardedCommand(std::vector<std::string> argv, std::chrono::milliseconds grace)
    : argv_(std::move(argv)), grace_(grace) {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) throw cannot_run(argv_[0], errno);
  signal(SIGCHLD, SIG_DFL);          // if our parent ignores it, exit codes would be discarded
  prctl(PR_SET_CHILD_SUBREAPER, 1);  // to stop the command if the guard is killed
  guard_ = fork();
  const int error = errno;
  if (guard_ <= 0) close(ends[0]);
  if (guard_ == 0) become_guard(argv_, ends[1], grace);
  close(ends[1]);
  if (guard_ < 0) throw cannot_run(argv_[0], error);
  socket_ = ends[0];
}

GuardedCommand::~GuardedCommand() {
  close(socket_);
  if (guard_ != 0) waitpid(guard_, nullptr, 0);
}

int GuardedCommand::run(const std::vector<std::string>& variables) {
  const std::string message = join(variables, std::string(1, '\0')) + std::string(2, '\0');
  if (send(socket_, message.data(), message.size(), MSG_NOSIGNAL) != std::ssize(message)) stop();
  int status = 0;
  while (waitpid(guard_, &status, 0) < 0) {
    if (errno != EINTR)
      throw Failure(kError, "cannot wait for " + go_quote(argv_[0]) + ": " + strerror(errno));
  }
  guard_ = 0;
  if (!WIFEXITED(status)) {
    ProcessTree(0).stop(grace_);
    throw Failure(kError, "the process lock-guard was killed, so the command was stopped");
  }
  if (int error = 0; recv(socket_, &error, sizeof error, MSG_DONTWAIT) == sizeof error)
    throw cannot_run(argv_[0], error);
  return WEXITSTATUS(status);
}

void GuardedCommand::stop() const { shutdown(socket_, SHUT_WR); }

}  // namespace quorate::ctl
