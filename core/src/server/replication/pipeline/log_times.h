// Remembers when the entries that are not applied yet were appended, synced and committed, so that a write
// can tell where it waited. It reads the clock once for each batch, and not for each entry.
//
// [loop] Borrows the stopwatch.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "quorate/runtime.h"
#include "raft/raft.h"
#include "telemetry/steps.h"

namespace quorate::server {

class LogTimes {
 public:
  explicit LogTimes(Clock& stopwatch) : stopwatch_(stopwatch) {}

  // In each of these, the entries replace what is known from their first index on. They may be empty.
  void on_appended(std::span<const raft::Entry> entries) { appended_.add(entries, stopwatch_); }
  void on_durable(std::span<const raft::Entry> entries) { durable_.add(entries, stopwatch_); }
  void on_committed(std::span<const raft::Entry> entries) { committed_.add(entries, stopwatch_); }

  // To be called for each entry that is applied. It forgets that entry and those before it.
  telemetry::EntryTimes take(Index index) {
    return {appended_.take(index), durable_.take(index), committed_.take(index)};
  }

 private:
  // A queue in a vector, which unlike a deque allocates nothing once it has grown.
  class Batches {
   public:
    void add(std::span<const raft::Entry> entries, Clock& stopwatch);
    // Returns 0 if no batch has the entry.
    uint64_t take(Index index);

   private:
    struct Batch {
      Index first, last;
      uint64_t time_ns;
    };
    std::vector<Batch> batches_;  // ascending
    size_t taken_ = 0;            // at the front
  };

  Clock& stopwatch_;
  Batches appended_, durable_, committed_;
};

}  // namespace quorate::server
