#include "host/commands/wal_watchdog.h"

#include <unistd.h>

#include <condition_variable>
#include <mutex>
#include <utility>

#include "host/loader/exit_permit.h"
#include "host/loop/lanes.h"

namespace quorate::host {

WalWatchdog::WalWatchdog(LogSink* log, std::string directory, std::chrono::nanoseconds timeout)
    : log_(log),
      directory_(std::move(directory)),
      timeout_(timeout),
      thread_([this](const std::stop_token& stop) { watch(stop); }) {}

// Counts ticks, so that a pause of the whole process is not blamed on the disk.
void WalWatchdog::watch(const std::stop_token& stop) {
  using std::chrono::seconds;
  constexpr seconds kTick(1), kUntilLog(3);
  become_helper_thread("wal-watchdog");
  std::mutex mutex;
  std::condition_variable_any wake;
  std::unique_lock lock(mutex);
  uint64_t seen = 0;
  seconds waited(0), counted(0);
  while (!wake.wait_for(lock, stop, kTick, [&] { return stop.stop_requested(); })) {
    const uint64_t began = write_began_.load(std::memory_order_relaxed);
    waited = std::exchange(seen, began) == began && began != 0 ? waited + kTick : seconds(0);
    if (waited == seconds(0))
      counted = waited;
    else if (may_exit())
      counted += kTick;
    const bool exits = timeout_.count() > 0 && counted >= timeout_;
    const bool stays = timeout_.count() > 0 && waited == std::chrono::ceil<seconds>(timeout_) && !may_exit();
    if (!exits && !stays && waited != kUntilLog) continue;
    log_->write(exits ? plugin::LogLevel::kFatal : plugin::LogLevel::kError, "host/storage",
                "the disk of the write-ahead log hangs",
                json_fields({{"directory", directory_},
                             {"waited", std::to_string(waited.count()) + "s"},
                             {"action", std::string("check the device; ") +
                                            (stays ? kStaysText
                                                   : "the member may exit after --storage-call-timeout")}}));
    if (!exits) continue;
    log_->flush(500);
    _exit(1);
  }
}

}  // namespace quorate::host
