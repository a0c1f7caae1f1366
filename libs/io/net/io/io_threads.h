// The groups of --io-threads, and the rule for when their threads run (ADR 23). Internal to net.
#pragma once

#include "libs/io/net/io/io_thread.h"

namespace quorate::host {

// [loop]
class IoThreads {
 public:
  explicit IoThreads(Hub* main);  // throws as IoThread does
  ~IoThreads();                   // REQUIRES: close_all() was called
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  IoThread* least_used();
  // Core has written to a connection of any group.
  void count_output(const void* connection, uint64_t bytes) {
    ++iteration_.writes;
    iteration_.bytes += bytes;
    if (std::exchange(last_written_, connection) != connection) ++iteration_.connections;
  }
  void on_turn_end();
  void close_all();
  uint64_t connections_on_threads() const;

 private:
  struct Traffic {
    uint64_t writes = 0, bytes = 0;
    uint64_t connections = 0;  // writes to another connection than the one before
  };
  void start();
  void review();

  Hub& main_;
  std::vector<std::unique_ptr<IoThread>> threads_;
  const void* last_written_ = nullptr;
  Traffic iteration_, since_review_;
  TimerId review_timer_ = 0;
};

}  // namespace quorate::host
