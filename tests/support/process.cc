#include "support/process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <thread>

extern char** environ;

namespace quorate::test {
namespace fs = std::filesystem;

TempDir::TempDir() {
  path_ = env_or("QUORATE_TEST_DIR", "/var/tmp") + "/quorate-test-XXXXXX";
  if (mkdtemp(path_.data()) == nullptr) throw std::runtime_error("no temporary folder: " + path_);
}

TempDir::~TempDir() {
  std::error_code ignored;
  if (env_or("QUORATE_KEEP", "").empty()) fs::remove_all(path_, ignored);
}

std::string TempDir::write(const std::string& name, std::string_view text) const {
  std::string path = *this / name;
  fs::create_directories(fs::path(path).parent_path());
  write_text(path, text);
  return path;
}

namespace {

constexpr int kFirstPort = 13000, kPortsInRange = 500, kPortRanges = 39;

// A socket that is bound to the port, or -1.
int bind_loopback(int port, int reuse) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0) return fd;
  close(fd);
  return -1;
}

// A process owns a range by keeping its first port bound. tests/support/python/member.py and the console's
// tests do the same.
int claim_port_range() {
  for (int i = 0; i < kPortRanges; ++i) {
    const int first = kFirstPort + (getpid() + i) % kPortRanges * kPortsInRange;
    if (bind_loopback(first, 0) >= 0) return first;
  }
  throw std::runtime_error("all port ranges are taken; lower QUORATE_TEST_JOBS");
}

}  // namespace

uint16_t free_port() {
  static const int first = claim_port_range();
  static std::atomic<int> calls = 0;
  for (int tries = 0; tries < kPortsInRange; ++tries) {
    const int port = first + 1 + calls++ % (kPortsInRange - 1);
    if (const int fd = bind_loopback(port, 1); fd >= 0) {
      close(fd);
      return static_cast<uint16_t>(port);
    }
  }
  throw std::runtime_error("no free port");
}

std::string env_or(const char* name, std::string_view fallback) {
  const char* value = std::getenv(name);
  return value != nullptr && *value != 0 ? value : std::string(fallback);
}

std::string find_program(std::string_view name) {
  if (name.find('/') != name.npos)
    return access(std::string(name).c_str(), X_OK) == 0 ? std::string(name) : "";
  std::istringstream folders(env_or("PATH", "/usr/bin:/bin"));
  for (std::string folder; std::getline(folders, folder, ':');) {
    const std::string path = folder + "/" + std::string(name);
    if (access(path.c_str(), X_OK) == 0) return path;
  }
  return "";
}

std::string read_text(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  std::ostringstream out;
  out << in.rdbuf();
  return out.str();
}

void write_text(const std::string& path, std::string_view text) {
  std::ofstream(path, std::ios::binary | std::ios::trunc)
      .write(text.data(), static_cast<std::streamsize>(text.size()));
}

std::vector<std::string> split_lines(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const size_t end = text.find('\n');
    lines.emplace_back(text.substr(0, end));
    if (end == text.npos) break;
    text.remove_prefix(end + 1);
  }
  return lines;
}

void replace_all(std::string* text, std::string_view from, std::string_view to) {
  if (from.empty()) return;
  for (size_t at = text->find(from); at != text->npos; at = text->find(from, at + to.size()))
    text->replace(at, from.size(), to);
}

bool wait_until(Millis limit, const std::function<bool()>& condition) {
  const auto end = std::chrono::steady_clock::now() + limit;
  for (Millis rest(1);; rest = std::min(rest * 2, Millis(20))) {
    if (condition()) return true;
    if (std::chrono::steady_clock::now() >= end) return condition();
    std::this_thread::sleep_for(rest);
  }
}

// Whether the command has its own value for an inherited NAME=value, as a variable or as the server's flag.
static bool overrides(const Command& command, std::string_view inherited) {
  constexpr std::string_view kPrefix = "QUORATE_";
  const auto name_of = [](std::string_view text) { return text.substr(0, text.find('=')); };
  const std::string_view name = name_of(inherited);
  if (std::ranges::count(command.env, name, name_of) != 0) return true;
  if (!command.inherits_settings && name != "QUORATE_CPUS")
    return name.starts_with("ETCD_") || name.starts_with(kPrefix);
  if (!name.starts_with(kPrefix)) return false;
  std::string flag = "--";
  for (const char c : name.substr(kPrefix.size()))
    flag += c == '_' ? '-' : static_cast<char>(std::tolower(c));
  return std::ranges::count(command.argv, flag, name_of) != 0;
}

Process::Process(const Command& command, const std::string& log) : log_(log) {
  std::vector<char*> argv, env;
  for (const std::string& a : command.argv) argv.push_back(const_cast<char*>(a.c_str()));
  argv.push_back(nullptr);
  for (const std::string& e : command.env) env.push_back(const_cast<char*>(e.c_str()));
  for (char** e = environ; *e != nullptr; ++e)
    if (!overrides(command, *e)) env.push_back(*e);
  env.push_back(nullptr);

  const std::string in = command.input.empty() ? "/dev/null" : log + ".in";
  if (!command.input.empty()) write_text(in, command.input);
  if (command.before_exec) {
    const std::string out = log + ".out", err = log + ".err";
    constexpr int kAppend = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC;
    pid_ = fork();
    if (pid_ < 0) throw std::runtime_error("cannot start " + command.argv[0] + ": " + strerror(errno));
    if (pid_ != 0) return;
    dup2(open(in.c_str(), O_RDONLY | O_CLOEXEC), STDIN_FILENO);
    dup2(open(out.c_str(), kAppend, 0600), STDOUT_FILENO);
    dup2(open(err.c_str(), kAppend, 0600), STDERR_FILENO);
    command.before_exec();
    execve(argv[0], argv.data(), env.data());
    _exit(127);
  }
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, 0, in.c_str(), O_RDONLY, 0);
  posix_spawn_file_actions_addopen(&files, 1, (log + ".out").c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  posix_spawn_file_actions_addopen(&files, 2, (log + ".err").c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  // Whatever else this process has open, sockets above all, stays with it.
  posix_spawn_file_actions_addclosefrom_np(&files, 3);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  // A shell has its background jobs ignore these, and so would they: `./dev test &`.
  sigset_t by_terminal;
  sigemptyset(&by_terminal);
  for (int signal : {SIGINT, SIGQUIT}) sigaddset(&by_terminal, signal);
  posix_spawnattr_setsigdefault(&attributes, &by_terminal);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  const int error = posix_spawn(&pid_, argv[0], &files, &attributes, argv.data(), env.data());
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&attributes);
  if (error != 0) throw std::runtime_error("cannot start " + command.argv[0] + ": " + strerror(error));
}

Process::~Process() { kill(); }

bool Process::running() { return !wait(Millis(0)).has_value(); }

void Process::signal(int number) {
  if (running()) ::kill(pid_, number);
}

std::optional<int> Process::wait(Millis limit) {
  wait_until(limit, [this] {
    if (code_) return true;
    int status = 0;
    if (waitpid(pid_, &status, WNOHANG) != pid_) return false;
    code_ = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
    return true;
  });
  return code_;
}

void Process::kill() {
  if (!running()) return;
  ::kill(pid_, SIGKILL);
  wait(Millis(60000));
}

Ended run(const Command& command, Millis limit) {
  TempDir dir;
  Process process(command, dir / "log");
  Ended ended;
  if (auto code = process.wait(limit)) {
    ended.code = *code;
  } else {
    ended.timed_out = true;
    process.kill();
  }
  ended.out = process.out();
  ended.err = process.err();
  return ended;
}

uint64_t resident_bytes(pid_t pid) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("VmRSS:")) return std::stoull(line.substr(6)) * 1024;
  }
  return 0;
}

}  // namespace quorate::test
