// Reads of records that are not in memory.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "mvcc/read/read_pace.h"
#include "mvcc/read/read_queue.h"

namespace quorate::mvcc {

// Looks records up in the engine, in rounds on worker threads. While reads wait for a device, several rounds
// of a request run at once, and requests share the threads equally (ADR 42). What requests are charged stays
// below StoreOptions::cold_read_bytes, or one request. [loop]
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

  // Requests of one loop iteration are joined until they have so many keys.
  static constexpr size_t kFewKeys = 16;

  // A request is charged its bytes, up to `max_charge`. Callers must limit the number of larger ones.
  ColdReader(Executor* executor, EngineSession* engine, ReadProgress* progress, const StoreOptions& options,
             size_t max_rounds, uint64_t max_charge)
      : executor_(executor),
        options_(options),
        max_rounds_(max_rounds),
        max_charge_(max_charge),
        queue_(executor, engine, progress, max_rounds) {}
  // REQUIRES: each record was written to the engine, or stays pinned until `done`. One answer per want, in
  // order. Once `wanted` returns false, no more rounds start and `done` is dropped.
  void read(std::vector<Want> wants, Done done, UniqueFunction<bool()> wanted = {});
  void end_callbacks();  // what waits is dropped
  bool is_idle() const { return running_ == 0 && running_bytes_ == 0 && waiting_.empty(); }

 private:
  struct Request {
    size_t count = 0;
    Done done;
  };
  struct Batch;
  class Round;
  void close_batch();
  void admit_batches();
  void start(const std::shared_ptr<Batch>& batch);
  void start_rounds(const std::shared_ptr<Batch>& batch);
  void on_round(Round& round, const plugin::Status& status);
  void finish(Batch& batch);

  Executor* executor_;
  const StoreOptions& options_;
  const size_t max_rounds_;
  const uint64_t max_charge_;
  ReadQueue queue_;
  ReadPace pace_;
  std::shared_ptr<Batch> next_;
  std::deque<std::shared_ptr<Batch>> waiting_;
  size_t running_ = 0;  // batches
  uint64_t running_bytes_ = 0;
  Scope scope_{executor_};
};

}  // namespace quorate::mvcc
