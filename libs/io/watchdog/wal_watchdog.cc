#include "libs/io/watchdog/wal_watchdog.h"

#include <unistd.h>

#include <utility>

#include "libs/io/watchdog/exit_permit.h"

namespace quorate::host {

WalWatchdog::WalWatchdog(LogSink* log, std::string directory, std::chrono::nanoseconds timeout)
    : log_(log), directory_(std::move(directory)), timeout_(timeout) {}

void WalWatchdog::on_tick() {
  const uint64_t began = write_began_.load(std::memory_order_relaxed);
  const bool is_same_write = std::exchange(seen_, began) == began && began != 0;
  hang_ = is_same_write ? after_tick(hang_, kTick, {std::chrono::seconds(3), timeout_}, may_exit()) : Hang();
  if (hang_.action == Hang::Action::kNone) return;
  const bool exits = hang_.action == Hang::Action::kExit;
  const char* next =
      hang_.action == Hang::Action::kStay ? kStaysText : "the member may exit after --storage-call-timeout";
  log_->write(exits ? plugin::LogLevel::kFatal : plugin::LogLevel::kError, "host/storage",
              "the disk of the write-ahead log hangs",
              json_fields({{"directory", directory_},
                           {"waited", std::to_string(hang_.waited / std::chrono::seconds(1)) + "s"},
                           {"action", std::string("check the device; ") + next}}));
  if (!exits) return;
  log_->flush(500);
  _exit(1);
}

}  // namespace quorate::host
