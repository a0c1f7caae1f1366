#include "tools/check/watch/blocking.h"

#include <pthread.h>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <set>
#include <thread>

#include "tools/check/suite.h"
#include "tools/check/usage.h"
#include "tools/check/watch/watchdog.h"

namespace quorate::check {
namespace {

constexpr int kMaxStalls = 100;  // of one probe_during_io()
// The watchdog is usually much quicker. This limit is for a call that spins.
constexpr std::chrono::seconds kMaxStall(10);

// The wrappers of libc read these at any time, so they have no constructors or destructors.
thread_local const char* current_method = nullptr;
thread_local bool is_call_excused = false, is_unwatched = false, is_prober = false;
std::atomic<bool> is_stalling{false};
std::atomic<const char*> probed_method{"a call"};

struct Stalls {
  std::mutex mutex;
  std::condition_variable changed;
  int requested = 0, served = 0, limit = 0;
};

Stalls& stalls() {
  static auto* const only = new Stalls;  // never destroyed: a plugin's threads may outlive a check
  return *only;
}

std::string describe_operation(std::string_view operation, std::string_view path) {
  return std::string(operation) + (path.empty() ? "" : " on " + quote(path));
}

void stall(std::string_view operation, std::string_view path) {
  Stalls& state = stalls();
  std::unique_lock lock(state.mutex);
  if (!is_stalling || state.requested >= state.limit) return;
  trace("another thread is stalled in " + describe_operation(operation, path));
  const int ticket = ++state.requested;
  state.changed.notify_all();
  if (!state.changed.wait_for(lock, kMaxStall, [&] { return state.served >= ticket; }))
    fail_for_waiting(probed_method);
}

// A library may read its configuration when it is first used, as OpenSSL does.
bool is_library_startup(std::string_view operation, std::string_view path) {
  constexpr size_t kMaxStartups = 8;
  constexpr std::string_view kSystemFolders[] = {"/etc/", "/usr/", "/lib", "/proc/", "/sys/"};
  if (!path.ends_with(".cnf") &&
      std::ranges::none_of(kSystemFolders, [&](std::string_view folder) { return path.starts_with(folder); }))
    return false;
  static std::mutex mutex;
  static std::set<std::string> seen;
  const std::lock_guard lock(mutex);
  return seen.insert(std::string(operation).append(path)).second && seen.size() <= kMaxStartups;
}

void judge(std::string_view operation, std::string_view path) {
  const std::string finding = std::string(current_method) + " called " + describe_operation(operation, path);
  is_call_excused = true;
  if (!is_library_startup(operation, path))
    fail(finding + "; it runs on the member's loop and must not block");
  if (!path.ends_with(".cnf")) warn(finding + " once; read files before the first request");
}

}  // namespace

NoBlock::NoBlock(const char* method) : is_outermost_(current_method == nullptr) {
  if (!is_outermost_) return;
  set_watched_call(method);
  current_method = method;
  if (is_prober) probed_method = method;
}

NoBlock::~NoBlock() {
  if (!is_outermost_) return;
  current_method = nullptr;
  is_call_excused = false;
  set_watched_call(nullptr);
}

bool is_thread_watched() {
  if (is_unwatched || is_call_excused) return false;
  return current_method != nullptr ||
         (is_stalling.load(std::memory_order_relaxed) && !is_prober && !is_watchdog_thread());
}

void before_blocking(std::string_view operation, std::string_view path) {
  if (!is_thread_watched()) return;
  if (current_method != nullptr)
    judge(operation, path);
  else
    stall(operation, path);
}

void before_waiting(std::string_view operation) {
  if (current_method != nullptr) before_blocking(operation);
}

int probe_during_io(const std::function<void()>& work, const std::function<void()>& probe) {
  // A child of the plugin has no prober to wait for.
  [[maybe_unused]] static const int registered =
      pthread_atfork(nullptr, nullptr, [] { is_stalling = false; });
  probe();  // so that it does not wait for a library that `work` initializes
  Stalls& state = stalls();
  std::unique_lock lock(state.mutex);
  const int before = state.requested;
  state.limit = before + kMaxStalls;
  is_stalling = is_prober = true;
  std::thread worker([&] {
    work();
    const std::lock_guard ending(state.mutex);
    is_stalling = false;
    state.changed.notify_all();
  });
  while (is_stalling || state.served < state.requested) {
    state.changed.wait(lock, [&] { return !is_stalling || state.served < state.requested; });
    const int requested = state.requested;
    lock.unlock();
    probe();
    lock.lock();
    state.served = requested;
    state.changed.notify_all();
  }
  is_prober = false;
  const int count = state.requested - before;
  lock.unlock();
  worker.join();
  return count;
}

// A busy machine delays a few calls, but does not make a thread sleep.
void require_prompt_calls(std::string_view method, const std::function<void(int)>& call) {
  constexpr int kCalls = 40;
  int blocked = 0;
  for (int i = 0; i < kCalls; ++i) {
    const auto before = count_sleeps();
    const auto begin = std::chrono::steady_clock::now();
    call(i);
    blocked +=
        count_sleeps() != before || std::chrono::steady_clock::now() - begin > std::chrono::milliseconds(1);
    if (blocked >= kCalls * 3 / 4)
      fail("most calls of " + std::string(method) +
           " waited, or took over 1 ms; it runs on the member's loop and must not block");
  }
}

void sleep_unwatched(int microseconds) {
  const WatchdogPause pause;
  is_unwatched = true;
  std::this_thread::sleep_for(std::chrono::microseconds(microseconds));
  is_unwatched = false;
}

}  // namespace quorate::check
