// Runs an engine in a process that is killed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

namespace quorate::check {

// What successive victims share with each other and with their parent.
struct Progress {
  std::atomic<uint64_t> started{0};       // the last batch that was given to write()
  std::atomic<uint64_t> acknowledged{0};  // the last that sync() confirmed, or that open() found
  std::atomic<uint64_t> reported{0};      // the last that on_durable() named

  uint64_t confirmed() const { return std::max(acknowledged.load(), reported.load()); }
};
// Lives as long as the process.
Progress& new_progress();

// Runs `body` in a child, which must end with die(). The caller must not have loaded the plugin, because a
// child lacks the threads of its parent.
void run_victim(const std::function<void()>& body);
// [thread-safe] SIGKILL to this process.
[[noreturn]] void die();

}  // namespace quorate::check
