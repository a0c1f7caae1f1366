#include "tools/ctl/local_cluster/member_process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>

#include "libs/io/base/open_file.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::local_cluster {
namespace {

constexpr std::string_view kReadyLine = "ready to serve client requests";

// Without the settings of another member on this machine, which would conflict with the flags.
std::vector<char*> member_environment() {
  std::vector<char*> entries;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const bool is_setting =
        text.starts_with("ETCD_") || text.starts_with("QUORATE_") || text.starts_with("NOTIFY_SOCKET=");
    const bool describes_machine = text.starts_with("QUORATE_CPUS=");
    if (!is_setting || describes_machine) entries.push_back(*entry);
  }
  entries.push_back(nullptr);
  return entries;
}

[[noreturn]] void become_member(pid_t parent, int log, char* const* argv, char* const* environment) {
  setpgid(0, 0);  // so that Ctrl-C reaches only the parent
  signal(SIGTERM, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (getppid() != parent) _exit(1);  // it ended before the prctl()
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  dup2(log, STDOUT_FILENO);
  dup2(log, STDERR_FILENO);
  execve(argv[0], argv, environment);
  perror(argv[0]);
  _exit(127);
}

}  // namespace

void MemberProcess::start() {
  const host::OpenFile log(open(log_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (log.get() < 0) throw Failure(kError, "cannot open " + go_quote(log_) + ": " + strerror(errno));
  log_start_ = lseek(log.get(), 0, SEEK_END);
  is_ready_ = false;
  std::vector<char*> argv(argv_.size() + 1);
  std::ranges::transform(argv_, argv.begin(), [](std::string& word) { return word.data(); });
  const std::vector<char*> environment = member_environment();
  const pid_t parent = getpid(), child = fork();
  if (child < 0) throw Failure(kError, "cannot start " + name_ + ": " + strerror(errno));
  if (child == 0) become_member(parent, log.get(), argv.data(), environment.data());
  pid_ = child;
}

void MemberProcess::send(int signal) const {
  if (is_running()) kill(pid_, signal);
}

std::optional<int> MemberProcess::reap() {
  int status = 0;
  if (!is_running() || waitpid(pid_, &status, WNOHANG) != pid_) return std::nullopt;
  pid_ = 0;
  return status;
}

std::string MemberProcess::read_tail(size_t max_bytes) const {
  std::ifstream file(log_, std::ios::ate);
  file.seekg(std::max(log_start_, static_cast<int64_t>(file.tellg()) - static_cast<int64_t>(max_bytes)));
  std::string text(max_bytes, '\0');
  text.resize(file.read(text.data(), std::ssize(text)).gcount());
  return text;
}

void MemberProcess::read_log() {
  if (is_running() && !is_ready_) is_ready_ = read_tail(1 << 20).find(kReadyLine) != std::string::npos;
}

std::string MemberProcess::end_of_log() const {
  constexpr size_t kLines = 3;
  const std::string tail = read_tail(4096);
  // After a wrong flag, the usage follows the error.
  const std::vector<std::string> lines = split(trimmed(tail.substr(0, tail.find("\nusage: "))), '\n');
  std::string text;
  for (size_t i = lines.size() - std::min(lines.size(), kLines); i < lines.size(); ++i)
    text.append("  ").append(lines[i]).append("\n");
  return text;
}

std::string describe_end(int wait_status) {
  if (WIFEXITED(wait_status)) return "exited with code " + std::to_string(WEXITSTATUS(wait_status));
  const char* name = sigabbrev_np(WTERMSIG(wait_status));
  return name != nullptr ? std::string("was killed by SIG") + name : "was killed by a signal";
}

}  // namespace quorate::ctl::local_cluster
