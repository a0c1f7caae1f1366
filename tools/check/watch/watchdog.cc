#include "tools/check/watch/watchdog.h"

#include <unistd.h>

#include <condition_variable>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>
#include <thread>

#include "tools/check/suite.h"

namespace quorate::check {
namespace {

constexpr std::chrono::milliseconds kTick(10);
constexpr int kIdleTicks = 3;  // Go's scheduler may leave a call waiting for 10 ms

std::atomic<bool> is_enabled{false};
std::atomic<int> pauses{0};
thread_local bool is_watchdog = false;

// The context switches of all other threads. Empty: one of them is not asleep, or the system has no count.
std::string switches_of_sleeping_threads() {
  const std::filesystem::path tasks = "/proc/self/task";
  std::string switches;
  std::error_code error;
  for (std::filesystem::directory_iterator task(tasks, error), end; !error && task != end;
       task.increment(error)) {
    if (task->path().filename() == std::to_string(gettid())) continue;
    std::ifstream status(task->path() / "status");
    bool is_asleep = false;
    for (std::string line; std::getline(status, line);) {
      is_asleep |= line.starts_with("State:\tS");
      if (line.starts_with("voluntary_ctxt_switches:") && !line.ends_with("\t0")) switches += line;
    }
    if (!is_asleep) return "";
  }
  if (error || switches.empty())
    note_unchecked("waits outside libc: /proc does not show the threads' states");
  return error ? "" : switches;
}

// A thread that makes watched calls.
struct Caller {
  Caller();
  ~Caller();
  std::atomic<const char*> method{nullptr};
  std::atomic<bool> has_moved{true};  // since the last tick
};

class Watchdog {
 public:
  static Watchdog& get() {
    static Watchdog only;
    return only;
  }
  void add(Caller* caller) {
    const std::lock_guard lock(mutex_);
    callers_.insert(caller);
  }
  void remove(Caller* caller) {
    const std::lock_guard lock(mutex_);
    callers_.erase(caller);
  }

 private:
  // Returns a method that has lasted for the whole tick, or null.
  const char* await_tick(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    stopped_.wait_for(lock, stop, kTick, [] { return false; });
    const char* lasting = nullptr;
    for (Caller* caller : callers_) {
      const char* method = caller->method;
      if (!caller->has_moved.exchange(false) && method != nullptr) lasting = method;
    }
    return lasting;
  }

  void run(const std::stop_token& stop) {
    is_watchdog = true;
    std::string before;
    for (int idle_ticks = 0; !stop.stop_requested();) {
      const char* method = await_tick(stop);
      const std::string now = method != nullptr && pauses == 0 ? switches_of_sleeping_threads() : "";
      idle_ticks = !now.empty() && now == before ? idle_ticks + 1 : 0;
      if (method != nullptr && idle_ticks == kIdleTicks) fail_for_waiting(method);
      before = now;
    }
  }

  std::mutex mutex_;
  std::condition_variable_any stopped_;
  std::set<Caller*> callers_;
  std::jthread thread_{[this](const std::stop_token& stop) { run(stop); }};
};

Caller::Caller() { Watchdog::get().add(this); }
Caller::~Caller() { Watchdog::get().remove(this); }

}  // namespace

void enable_watchdog() { is_enabled = true; }
bool is_watchdog_thread() { return is_watchdog; }

void set_watched_call(const char* method) {
  if (!is_enabled) return;
  thread_local Caller caller;
  caller.has_moved.store(true, std::memory_order_relaxed);
  caller.method.store(method, std::memory_order_release);
}

void fail_for_waiting(const char* method) {
  fail(std::string(method) +
       " waits for I/O, a timer, or a lock that is held over one; it runs on the member's loop and must not "
       "block");
}

WatchdogPause::WatchdogPause() { ++pauses; }
WatchdogPause::~WatchdogPause() { --pauses; }

}  // namespace quorate::check
