// Finds a call that must not block, and sleeps while all other threads sleep too. It then waits for I/O or a
// timer, by whatever means. A wait for a briefly held mutex never looks like that, however busy the machine
// is: the mutex's owner is runnable. All is [thread-safe].
#pragma once

namespace quorate::check {

// From now on, the first watched call starts the watchdog's thread. The process must not fork after that
// call.
void enable_watchdog();
bool is_watchdog_thread();

// This thread enters `method`, which is a literal. Null: it has returned.
void set_watched_call(const char* method);
[[noreturn]] void fail_for_waiting(const char* method);

// While one exists, the process counts as running.
struct WatchdogPause {
  WatchdogPause();
  WatchdogPause(const WatchdogPause&) = delete;
  ~WatchdogPause();
};

}  // namespace quorate::check
