#include "tools/ctl/terminal.h"

#include <fcntl.h>
#include <poll.h>
#include <semaphore.h>
#include <signal.h>
#include <spawn.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "tools/ctl/command.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

constexpr int kIoError = 6;
constexpr auto kFrame = std::chrono::milliseconds(50);

sem_t signal_arrived;
std::atomic<int> arrived_signal = 0;
std::atomic<std::chrono::steady_clock::time_point> arrived_at;

void die_of(int number) {
  signal(number, SIG_DFL);
  raise(number);
  if (getpid() == 1) _exit(128 + number);
}

void on_signal(int number) {
  // timeout(1) sends its signal twice, to the process and to its group.
  constexpr auto kRepeatDelay = std::chrono::milliseconds(500);
  const auto now = std::chrono::steady_clock::now();
  if (arrived_signal == 0) {
    arrived_at = now;
    arrived_signal = number;
    sem_post(&signal_arrived);
  } else if (now - arrived_at.load() > kRepeatDelay) {
    die_of(number);
  }
}

void set_signal_action(void (*handler)(int)) {
  struct sigaction action {};
  action.sa_handler = handler;
  action.sa_flags = SA_RESTART;
  for (int number : {SIGINT, SIGTERM}) sigaction(number, &action, nullptr);
}

std::vector<char*> pointers_to(const std::vector<std::string>& texts) {
  std::vector<char*> pointers(texts.size() + 1);
  for (size_t i = 0; i < texts.size(); ++i) pointers[i] = const_cast<char*>(texts[i].c_str());
  return pointers;
}

}  // namespace

void print(std::string_view text) {
  if (text.empty()) return;
  if (fwrite(text.data(), 1, text.size(), stdout) != text.size() || fflush(stdout) != 0)
    throw Failure(kIoError, std::string("cannot write to standard output: ") + strerror(errno));
}

void print_error(std::string_view text) {
  if (!text.empty()) fwrite(text.data(), 1, text.size(), stderr);
}

size_t terminal_columns() {
  winsize size{};
  return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
}

size_t terminal_lines() {
  constexpr size_t kUsualLines = 24;
  const char* type = std::getenv("TERM");
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || (type != nullptr && std::string_view(type) == "dumb"))
    return 0;
  return size.ws_row != 0 ? size.ws_row : kUsualLines;
}

// Wrapping is turned on again in the same write, so a signal leaves the terminal as it was.
void redraw(std::string_view text) {
  print(std::string("\x1b[?7l\x1b[H\x1b[J").append(text).append("\x1b[?7h"));
}

std::string read_stdin() {
  std::string text;
  char block[16384];
  while (const size_t size = fread(block, 1, sizeof block, stdin)) text.append(block, size);
  if (ferror(stdin) != 0)
    throw Failure(kIoError, std::string("cannot read standard input: ") + strerror(errno));
  return text;
}

std::optional<std::string> read_line() {
  static bool is_first = true;
  std::string line;
  int c = 0;
  while ((c = getchar()) != EOF && c != '\n') line.push_back(static_cast<char>(c));
  if (c == EOF && line.empty()) return std::nullopt;
  if (std::exchange(is_first, false) && line.starts_with("\xef\xbb\xbf")) line.erase(0, 3);
  if (line.ends_with('\r')) line.pop_back();
  return line;
}

bool has_pending_input() {
  constexpr int kMaxBlanks = 1 << 16;  // the input may be endless
  for (int blanks = 0; blanks < kMaxBlanks; ++blanks) {
    // O_NONBLOCK would also affect the other processes that share the input, so this looks into glibc's
    // buffer.
    pollfd input{STDIN_FILENO, POLLIN, 0};
    if (stdin->_IO_read_ptr == stdin->_IO_read_end && poll(&input, 1, 0) <= 0) return false;
    const int c = getchar();
    if (c == EOF) return false;
    if (std::isspace(c) == 0) return ungetc(c, stdin) != EOF;
  }
  return false;
}

std::string read_password(std::string_view prompt) {
  termios saved{};
  const bool is_terminal = tcgetattr(STDIN_FILENO, &saved) == 0;
  std::optional<SignalHandler> restore_echo;
  if (is_terminal) {
    restore_echo.emplace([&](int number) {
      tcsetattr(STDIN_FILENO, TCSANOW, &saved);
      die_of(number);
    });
    termios silent = saved;
    silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    tcsetattr(STDIN_FILENO, TCSANOW, &silent);
  }
  print_error(prompt);
  const std::optional<std::string> line = read_line();
  if (is_terminal) tcsetattr(STDIN_FILENO, TCSANOW, &saved);
  print_error("\n");
  return line.value_or("");
}

int run_process(const std::vector<std::string>& argv, const std::vector<std::string>& variables,
                const std::function<void(int pid)>& started) {
  std::vector<std::string> environment = variables;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view name(*entry, strcspn(*entry, "=") + 1);
    if (std::none_of(variables.begin(), variables.end(), [&](const auto& v) { return v.starts_with(name); }))
      environment.emplace_back(*entry);
  }
  // As under etcdctl, the child does not consume our input.
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, argv[0].c_str(), &actions, nullptr, pointers_to(argv).data(),
                                 pointers_to(environment).data());
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) throw Failure(1, "cannot run " + go_quote(argv[0]) + ": " + strerror(error));
  if (started) started(pid);
  int status = 0;
  while (waitpid(pid, &status, 0) < 0) {
    if (errno != EINTR) throw Failure(1, "cannot wait for " + go_quote(argv[0]) + ": " + strerror(errno));
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

void end_on_signals() {
  if (getpid() == 1) set_signal_action(die_of);
}

SignalHandler::SignalHandler(std::function<void(int signal)> handler) {
  sem_init(&signal_arrived, 0, 0);
  arrived_signal = 0;
  set_signal_action(on_signal);
  thread_ = std::thread([this, handler = std::move(handler)] {
    while (sem_wait(&signal_arrived) != 0) {
    }
    if (arrived_signal == 0) return;
    raised_ = true;
    handler(arrived_signal);
  });
}

SignalHandler::~SignalHandler() {
  if (arrived_signal == 0) set_signal_action(die_of);
  sem_post(&signal_arrived);
  if (thread_.joinable()) thread_.join();
}

ProgressBar::ProgressBar(std::string label, Unit unit) : label_(std::move(label)), unit_(unit) {
  const char* terminal = getenv("TERM");
  if (isatty(STDERR_FILENO) == 0 || (terminal != nullptr && strcmp(terminal, "dumb") == 0)) return;
  thread_ = std::thread([this] {
    uint64_t frame = 0;
    do {
      print_error(line(frame++));
      std::this_thread::sleep_for(kFrame);
    } while (!finished_);
    print_error(line(frame) + "\r\x1b[K");
  });
}

ProgressBar::~ProgressBar() {
  finished_ = true;
  if (thread_.joinable()) thread_.join();
}

void ProgressBar::set(uint64_t done, uint64_t total) {
  total_ = total;
  done_ = done;
}

std::string ProgressBar::line(uint64_t frame) const {
  constexpr uint64_t kWidth = 24;
  const uint64_t total = total_, done = std::min(done_.load(), total);
  std::string bar(kWidth, ' '), figures;
  if (total == 0) {
    bar.replace(frame / 2 % (kWidth - 2), 3, "===");
  } else {
    std::fill_n(bar.begin(), done * kWidth / total, '=');
    const auto amount = [&](uint64_t n) {
      return unit_ == Unit::kBytes ? format_bytes(n) : std::to_string(n);
    };
    figures = std::to_string(done * 100 / total) + "% " + amount(done) + " / " + amount(total);
  }
  std::string text = label_ + " [" + bar + "] " + figures;
  winsize size{};
  // A line that wraps cannot be redrawn.
  if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 && text.size() >= size.ws_col)
    text.resize(size.ws_col - 1u);
  return "\r" + text + "\x1b[K";
}

}  // namespace quorate::ctl
