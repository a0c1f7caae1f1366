// Reads of records that are not in memory.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "mvcc/engine_session.h"

namespace quorate::mvcc {

// What is asked for in one tick of the loop becomes a few multi-gets on Lane::kRead, of some records each.
// What is read and not handed out yet stays below `max_bytes` (the engine and its readers copy it), or one
// question. [loop]
class ColdReader {
 public:
  // Takes records of the expected size on a worker thread, which saves a copy.
  class Destination {
   public:
    virtual void write(uint32_t place, plugin::ByteView record) = 0;

   protected:
    ~Destination() = default;
  };
  struct Want {
    Revision revision;
    bool tombstone = false;
    uint32_t size = 0;            // of the record
    Destination* into = nullptr;  // in place of Answer::record; `done` must keep it alive
    uint32_t place = 0;
  };
  // ok with a record; not_found; corruption, with text; anything else: the engine failed.
  struct Answer {
    plugin::Status status = plugin::Status(plugin::Code::kNotFound);
    plugin::Buffer record;
  };
  using Done = UniqueFunction<void(std::vector<Answer>)>;

  ColdReader(Executor* executor, EngineSession* engine, Clock* stopwatch, uint64_t max_bytes)
      : executor_(executor), engine_(engine), stopwatch_(stopwatch), max_bytes_(max_bytes) {}
  // REQUIRES: each record was written to the engine, or stays pinned until `done`. One answer per want, in
  // order.
  void read(std::vector<Want> wants, Done done);
  void end_callbacks() { alive_.reset(); }  // what waits is dropped

  // Around each read on Lane::kRead that a client or the apply waits for. It returns to the loop after
  // kReadSliceNs, so that its progress shows and other reads get the thread.
  static constexpr uint64_t kReadSliceNs = 20'000'000;
  void begin_read() {
    if (reads_++ == 0) read_progress_ns_ = executor_->clock().monotonic_ns();
  }
  void end_read() {
    --reads_;
    read_progress_ns_ = executor_->clock().monotonic_ns();
  }
  // As in Store.
  uint64_t reading_since_ns() const { return reads_ != 0 ? read_progress_ns_ : UINT64_MAX; }

 private:
  struct Request {
    size_t count = 0;
    Done done;
  };
  struct Round;
  void close_round();
  void start_rounds();
  void run(std::shared_ptr<Round> round);
  void retry_or_finish(const std::shared_ptr<Round>& round);
  void finish(Round& round);
  static void work(Round& round, Clock& clock);
  static void read_keys(Round& round, plugin::ReadView* view, size_t end);

  Executor* executor_;
  EngineSession* engine_;
  Clock* stopwatch_;
  uint64_t reads_ = 0;
  uint64_t read_progress_ns_ = 0;  // when the last one ended, or the first began
  const uint64_t max_bytes_;
  std::shared_ptr<Round> next_;
  std::deque<std::shared_ptr<Round>> waiting_;
  uint64_t running_ = 0;  // rounds ...
  uint64_t running_bytes_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::mvcc
