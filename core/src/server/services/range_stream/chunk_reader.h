// Reads the chunks of a RangeStream from one cursor of the store. So the cache judges the stream as a whole,
// and compaction waits for it. If no chunk is asked for during a second, it frees all that it holds.
//
// [loop] Owned by a shared pointer. Destroying it cancels its read.
#pragma once

#include <memory>
#include <optional>

#include "flow/budget.h"
#include "mvcc/store.h"
#include "runtime/scope.h"

namespace quorate::server {

class ServiceContext;

class ChunkReader : public std::enable_shared_from_this<ChunkReader> {
 public:
  // What is left of a stream.
  struct Rest {
    mvcc::RangeQuery query;     // in key order, at a fixed revision
    int64_t records = 0;        // at least one
    uint64_t stream_bytes = 0;  // an estimate, with what was sent
  };
  // A chunk always has its `records`. If it has `encoded`, too, those are the same as fields of a response.
  using Done = UniqueFunction<void(const mvcc::Fetched&)>;

  explicit ChunkReader(ServiceContext& context);
  ~ChunkReader();

  // The first records of `rest`: up to `max_bytes` or what was read ahead, but at least one. `done` may run
  // within the call. REQUIRES of both: the last read() has ended.
  void read(const Rest& rest, uint64_t max_bytes, Done done);
  // Prepares that read, if the memory for slow clients allows it.
  void read_ahead(const Rest& rest, uint64_t max_bytes);

 private:
  void fetch(const Rest& rest, uint64_t max_bytes);
  void on_fetched(const mvcc::Fetched& chunk);
  void release_if_idle();

  ServiceContext& context_;
  Scope scope_;
  std::shared_ptr<mvcc::RangeCursor> cursor_;
  int64_t cursor_records_ = 0;  // that it has left; 0: unknown
  Done done_;
  plugin::Buffer ahead_;
  std::optional<flow::Reservation> ahead_memory_;
  bool is_fetching_ = false;
  uint64_t fetched_ns_ = 0;
};

}  // namespace quorate::server
