#include "tools/check/runner.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <mutex>
#include <system_error>

#include "tools/check/suite.h"
#include "tools/check/watch/secrets.h"
#include "tools/check/watch/watchdog.h"

namespace quorate::check {
namespace {

constexpr uint64_t kTracedCalls = 16;
constexpr size_t kScreenedBytes = 1 << 20;  // of stderr, in each check

// What one process has done last.
struct Lane {
  char step[512] = {};
  uint64_t traced = 0;
  char calls[kTracedCalls][160] = {};
};

// Lines for the end of the report. Several processes may add some.
class Notes {
 public:
  void add(const std::string& text) {
    const size_t hash = std::hash<std::string>()(text) | 1;
    for (Note& note : notes_) {
      size_t found = 0;
      if (note.hash.compare_exchange_strong(found, hash)) text.copy(note.text, sizeof note.text - 1);
      if (found == 0 || found == hash) return;
    }
  }
  std::vector<std::string> lines() const {
    std::vector<std::string> all;
    for (const Note& note : notes_)
      if (note.text[0] != 0) all.emplace_back(note.text);
    return all;
  }

 private:
  struct Note {
    std::atomic<size_t> hash{0};
    char text[256] = {};
  } notes_[16];
};

// Memory that the child shares with its parent, so that what it wrote survives a crash.
struct Report {
  std::atomic<uint64_t> steps{0};
  std::atomic<size_t> last_lane{0};  // to name a step
  std::atomic<bool> claimed{false};  // by the first thread or process that has a verdict
  std::atomic<bool> has_verdict{false};
  Outcome::Verdict verdict = Outcome::kBroken;
  Lane lanes[kLanes], lane_of_verdict;
  char why[4096] = {};
  Notes warnings, unchecked;
};

Report* report = nullptr;
size_t own_lane = 0;
std::mutex report_mutex;
thread_local std::string step_of_thread;

// A member's stderr is its log. So the child's goes through a file in memory, which it searches for secrets
// and the parent prints. -1: the system has no such files.
int stderr_file = -1;
off_t stderr_printed = 0;

std::string read_stderr(off_t offset) {
  std::string text;
  char buffer[4096];
  for (ssize_t got = 0; (got = pread(stderr_file, buffer, sizeof buffer, offset)) > 0; offset += got)
    text.append(buffer, got);
  return text;
}

void print_stderr() {
  const std::string text = read_stderr(stderr_printed);
  stderr_printed += static_cast<off_t>(text.size());
  std::fwrite(text.data(), 1, text.size(), stderr);
}

void redirect_stderr() {
  if (fcntl(stderr_file, F_SETFL, O_APPEND) != 0 || dup2(stderr_file, STDERR_FILENO) < 0)
    note_unchecked("secrets on stderr: the system forbids memfd_create()");
}

void screen_stderr() {
  require_no_secret(read_stderr(0).substr(0, kScreenedBytes), "the plugin's output on stderr");
}

[[noreturn]] void finish(Outcome::Verdict verdict, const std::string& why) {
  if (!report->claimed.exchange(true)) {
    const std::lock_guard lock(report_mutex);
    Lane& lane = report->lane_of_verdict = report->lanes[own_lane];
    if (!step_of_thread.empty()) std::snprintf(lane.step, sizeof lane.step, "%s", step_of_thread.c_str());
    std::snprintf(report->why, sizeof report->why, "%s", why.c_str());
    report->verdict = verdict;
    report->has_verdict = true;
  }
  while (!report->has_verdict) sched_yield();
  // A verdict joins no thread, and ThreadSanitizer's _exit() would report the finished ones as leaked.
  syscall(SYS_exit_group, 0);
  std::abort();
}

[[noreturn]] void on_terminate() {
  try {
    if (std::current_exception()) std::rethrow_exception(std::current_exception());
  } catch (const std::exception& error) {
    fail(std::string("an exception escaped (") + error.what() + "); wrap each method in guarded()");
  } catch (...) {
    fail("an exception escaped; wrap each method in guarded()");
  }
  fail("std::terminate() was called, for example for a thread that was not joined");
}

[[noreturn]] void be_child(const std::function<void()>& check, const sigset_t& mask) {
  setpgid(0, 0);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  sigprocmask(SIG_SETMASK, &mask, nullptr);
  signal(SIGPIPE, SIG_IGN);  // as in the server
  signal(SIGTTOU, SIG_IGN);  // its process group is not the terminal's
  std::set_terminate(on_terminate);
  redirect_stderr();
  enable_watchdog();
  [&]() noexcept { check(); }();
  screen_stderr();
  step("the exit of the process");
  report->verdict = Outcome::kProved;
  std::exit(0);  // with destructors, as the server does, and a sanitizer's search for leaks
}

// Waits until the child has ended, without reaping it. Otherwise reports why the wait was given up.
bool await(pid_t child, const sigset_t& signals, int timeout_seconds, Outcome* outcome) {
  using Clock = std::chrono::steady_clock;
  uint64_t steps = 0;
  for (Clock::time_point since = Clock::now();;) {
    siginfo_t info{};
    if (waitid(P_PID, child, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0) return true;
    print_stderr();
    const timespec pause = {0, 200'000'000};
    const int got = sigtimedwait(&signals, nullptr, &pause);
    if (got > 0 && got != SIGCHLD) {
      outcome->verdict = Outcome::kInterrupted;
      return false;
    }
    if (const uint64_t now = report->steps.load(); now != steps) {
      steps = now;
      since = Clock::now();
    } else if (Clock::now() - since > std::chrono::seconds(timeout_seconds)) {
      outcome->why = "the plugin hangs: no progress for " + std::to_string(timeout_seconds) +
                     " s (if it is only slow, raise --timeout)";
      return false;
    }
  }
}

void interpret(int status, Outcome* outcome) {
  if (report->has_verdict) {
    outcome->verdict = report->verdict;
    outcome->why = report->why;
  } else if (WIFSIGNALED(status)) {
    outcome->why = std::string("the plugin crashed: ") + strsignal(WTERMSIG(status));
  } else if (WEXITSTATUS(status) != 0 || report->verdict != Outcome::kProved) {
    outcome->why = "the plugin ended the process with exit code " + std::to_string(WEXITSTATUS(status));
  } else {
    outcome->verdict = Outcome::kProved;
  }
}

}  // namespace

void fail(const std::string& why) { finish(Outcome::kBroken, why); }
void skip(const std::string& why) {
  screen_stderr();
  finish(Outcome::kNotProved, why);
}
void skip_not_offered(const std::string& why) {
  screen_stderr();
  finish(Outcome::kNotOffered, why);
}

void refuse(const std::string& why) { finish(Outcome::kRefused, why); }

void warn(const std::string& what) { report->warnings.add(what); }
void note_unchecked(const std::string& what) { report->unchecked.add(what); }

void step(const std::string& what) {
  step_of_thread = what;
  const std::lock_guard lock(report_mutex);
  std::snprintf(report->lanes[own_lane].step, sizeof(Lane::step), "%s", what.c_str());
  report->last_lane = own_lane;
  report->steps.fetch_add(1);
}

void trace(const std::string& call) {
  const std::lock_guard lock(report_mutex);
  Lane& lane = report->lanes[own_lane];
  char* const line = lane.calls[lane.traced++ % kTracedCalls];
  line[call.copy(line, sizeof lane.calls[0] - 1)] = 0;
}

void use_lane(size_t lane) {
  own_lane = lane;
  step_of_thread.clear();
}

Outcome run_in_child(const std::function<void()>& check, int timeout_seconds) {
  void* shared = mmap(nullptr, sizeof(Report), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) throw std::system_error(errno, std::generic_category(), "mmap");
  report = new (shared) Report;
  stderr_file = memfd_create("stderr", MFD_CLOEXEC);
  stderr_printed = 0;
  sigset_t signals, before;
  sigemptyset(&signals);
  for (const int number : {SIGCHLD, SIGINT, SIGTERM, SIGHUP}) sigaddset(&signals, number);
  signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
  sigprocmask(SIG_BLOCK, &signals, &before);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::fflush(nullptr);
  const pid_t child = fork();
  if (child < 0) throw std::system_error(errno, std::generic_category(), "fork");
  if (child == 0) be_child(check, before);
  setpgid(child, child);

  Outcome outcome;
  const bool ended = await(child, signals, timeout_seconds, &outcome);
  kill(-child, SIGKILL);
  int status = 0;
  waitpid(child, &status, 0);
  // A killed worker may still be creating a file in the directory that the caller removes next.
  while (waitpid(-child, nullptr, 0) > 0) continue;
  print_stderr();
  close(stderr_file);
  outcome.warnings = report->warnings.lines();
  outcome.unchecked = report->unchecked.lines();
  if (ended) interpret(status, &outcome);
  const Lane& lane = report->has_verdict ? report->lane_of_verdict : report->lanes[report->last_lane];
  outcome.step = lane.step;
  for (uint64_t i = lane.traced - std::min(lane.traced, kTracedCalls); i < lane.traced; ++i)
    outcome.calls.emplace_back(lane.calls[i % kTracedCalls]);
  munmap(shared, sizeof(Report));
  sigprocmask(SIG_SETMASK, &before, nullptr);
  return outcome;
}

}  // namespace quorate::check
