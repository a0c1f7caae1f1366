#include "libs/process/signals.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <thread>

namespace quorate::host {
namespace {

sigset_t handled() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGTERM);
  sigaddset(&set, SIGINT);
  sigaddset(&set, SIGHUP);
  return set;
}

int wait_for_signal(UniqueFunction<void()>& on_hangup) {
  sigset_t set = handled();
  int number = 0;
  while (sigwait(&set, &number) != 0 || number == SIGHUP) {
    if (number == SIGHUP) on_hangup();
  }
  return number;
}

}  // namespace

void block_signals() {
  sigset_t set = handled();
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
}

void ignore_signals() {
  signal(SIGPIPE, SIG_IGN);
  signal(SIGXFSZ, SIG_IGN);  // a file at the limit of `ulimit -f` answers EFBIG
  // What rotates logs tells many a server so by one of these. etcd lives on, and so do we.
  signal(SIGUSR1, SIG_IGN);
  signal(SIGUSR2, SIG_IGN);
}

void handle_signals(plugin::Log* log, UniqueFunction<void(const char*)> on_first,
                    UniqueFunction<void()> on_hangup) {
  std::thread([log, on_first = std::move(on_first), on_hangup = std::move(on_hangup)]() mutable {
    pthread_setname_np(pthread_self(), "signals");
    int number = wait_for_signal(on_hangup);
    on_first(number == SIGTERM ? "SIGTERM" : "SIGINT");
    // timeout(1) and its like signal the process, and then its group: the same wish, told twice.
    constexpr std::chrono::milliseconds kSameWish(500);
    const auto again = std::chrono::steady_clock::now() + kSameWish;
    do {
      number = wait_for_signal(on_hangup);
    } while (std::chrono::steady_clock::now() < again);
    constexpr char kMessage[] = "received a second signal; exiting immediately";
    log->write(plugin::LogLevel::kWarn, {kMessage, sizeof kMessage - 1}, {});
    usleep(20'000);  // the log's threads write it, if they can
    _exit(128 + number);
  }).detach();
}

}  // namespace quorate::host
